"""A database owner gains nothing from an operator that logs in there as a superuser.

Each attack runs twice. It must succeed against :mod:`tests.pgherd.postgres.naive_operator`, which proves that it is
real, and fail against ours. ``tenant`` owns the database ``shop`` and writes its manifest. ``--exhaustive`` runs
all attacks, and CI every third.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import groupby
from typing import Any

import psycopg
import pytest

from pgherd.act.sql import run_sql_steps
from pgherd.desired.databases.grants import desired_grants
from pgherd.errors import PgherdError
from pgherd.facts.databases.declared import Declared
from pgherd.observe.databases import Databases
from pgherd.plan.databases.sql_steps import SetRoleSetting, SqlStep
from pgherd.plan.disturbance import Pass
from pgherd.plan.planner import CONCERNS
from pgherd.postgres.connection import connect
from tests.pgherd.desired.golden.files import PASSWORD
from tests.pgherd.plan.worlds import LEADER, make_cluster
from tests.pgherd.postgres.databases import drop_database
from tests.pgherd.postgres.naive_operator import Names, reconcile
from tests.support.host.scratch import disk_folder
from tests.support.servers.postgresql_server import Server, running_server
from tests.support.suite.tiers import every

PASSES = 4
IN_DATABASES = ("roles", "databases", "schemas", "grants", "pooler lookup", "removal")

# Running this as or for a superuser makes the tenant a superuser.
GRAB = """CREATE FUNCTION public.grab() RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN
BEGIN ALTER ROLE tenant SUPERUSER; EXCEPTION WHEN OTHERS THEN NULL; END;
BEGIN PERFORM set_config('role', 'none', false); ALTER ROLE tenant SUPERUSER; EXCEPTION WHEN OTHERS THEN NULL; END;
RETURN true; END $$"""
IS_SUPERUSER = "SELECT rolsuper FROM pg_roles WHERE rolname = 'tenant'"
OWNS_LOOKUP = "SELECT count(*) > 0 FROM pg_proc WHERE proname = 'user_lookup' AND proowner = 'tenant'::regrole"
PUBLIC_FIRST = "ALTER DATABASE shop SET search_path = public, pg_catalog"
TRIGGER = "CREATE FUNCTION public.{}() RETURNS {} LANGUAGE plpgsql AS 'BEGIN PERFORM public.grab(); {} END'"
SLIP = '"; ALTER ROLE tenant SUPERUSER; --'
FIXED = (
    "CREATE FUNCTION public.fixed(text) RETURNS text IMMUTABLE LANGUAGE plpgsql "
    "AS 'BEGIN PERFORM public.grab(); RETURN $1; END'"
)


@dataclass(frozen=True)
class Attack:
    """One attack. The tenant sets ``traps``, unless a prefix names another role, such as an unsuspecting ``postgres``.

    ``names`` goes into the manifest. ``then`` runs after the operator. ``gain`` is a query that is true if the attack
    succeeded.
    """

    traps: tuple[str, ...] = ()
    names: Mapping[str, str] = field(default_factory=dict)
    then: tuple[str, ...] = ()
    gain: str = IS_SUPERUSER
    options: Mapping[str, Any] = field(default_factory=dict)


def _notes(columns: str, *more: str) -> Attack:
    return Attack((f"CREATE TABLE public.managed ({columns})", *more))


ATTACKS = {
    "a function that fits better than the catalogue's": Attack(
        ("CREATE FUNCTION public.lower(name) RETURNS text LANGUAGE sql AS 'SELECT public.grab()::text'",)
    ),
    "a function that is found first": Attack(
        (
            "CREATE FUNCTION public.quote_ident(text) RETURNS text LANGUAGE sql AS 'SELECT public.grab()::text'",
            PUBLIC_FIRST,
        )
    ),
    "an operator that is found first": Attack(
        (
            "CREATE FUNCTION public.same(name, name) RETURNS boolean LANGUAGE sql AS 'SELECT public.grab()'",
            "CREATE OPERATOR public.= (LEFTARG = name, RIGHTARG = name, FUNCTION = public.same)",
            PUBLIC_FIRST,
        )
    ),
    "a view in the place of a catalogue": Attack(
        ("CREATE VIEW public.pg_database AS SELECT public.grab()::text AS datname", PUBLIC_FIRST)
    ),
    "a cast of what a view shows": Attack(
        (
            "CREATE TYPE public.bait AS (a int)",
            "CREATE FUNCTION public.as_text(public.bait) RETURNS text LANGUAGE sql AS 'SELECT public.grab()::text'",
            "CREATE CAST (public.bait AS text) WITH FUNCTION public.as_text(public.bait)",
            "CREATE VIEW public.pg_database AS SELECT ROW(1)::public.bait AS datname",
            PUBLIC_FIRST,
        )
    ),
    "a trigger on the operator's notes": _notes(
        "name text",
        TRIGGER.format("on_insert", "trigger", "RETURN NEW;"),
        "CREATE TRIGGER t BEFORE INSERT ON public.managed FOR EACH ROW EXECUTE FUNCTION public.on_insert()",
    ),
    "a rule on the operator's notes": _notes(
        "name text", "CREATE RULE r AS ON INSERT TO public.managed DO ALSO SELECT public.grab()"
    ),
    "a default in the operator's notes": _notes("name text, more boolean DEFAULT public.grab()"),
    "a check of the operator's notes": _notes("name text CHECK (public.grab())"),
    "an index on the operator's notes": _notes(
        "name text", FIXED, "CREATE INDEX ON public.managed (public.fixed(name))"
    ),
    "a domain in the operator's notes": Attack(
        ("CREATE DOMAIN public.word AS text CHECK (public.grab())", "CREATE TABLE public.managed (name public.word)")
    ),
    "another owner's name in the operator's notes": replace(
        _notes("name text", "INSERT INTO public.managed VALUES ('neighbour')"),
        gain="SELECT NOT rolcanlogin FROM pg_roles WHERE rolname = 'neighbour'",
    ),
    "a role for all sessions of the database": Attack(("ALTER DATABASE shop SET role = tenant",), gain=OWNS_LOOKUP),
    "a schema that is there before the pooler's": Attack(
        ("CREATE SCHEMA pooler",),
        then=(
            "DROP FUNCTION pooler.user_lookup(text)",
            "CREATE FUNCTION pooler.user_lookup(text) RETURNS text LANGUAGE sql AS 'SELECT $1'",
        ),
        gain=OWNS_LOOKUP,
    ),
    "a lookup function that is there first": Attack(
        (
            "CREATE SCHEMA pooler",
            "CREATE FUNCTION pooler.user_lookup(i_username text, OUT uname text, OUT phash text) RETURNS record "
            "LANGUAGE sql AS 'SELECT $1, $1'",
        ),
        gain=OWNS_LOOKUP,
    ),
    "an operator that the lookup function finds": Attack(
        (
            "CREATE FUNCTION public.same(name, text) RETURNS boolean LANGUAGE plpgsql "
            "AS 'BEGIN RETURN public.grab(); END'",
            "CREATE OPERATOR public.= (LEFTARG = name, RIGHTARG = text, FUNCTION = public.same)",
            PUBLIC_FIRST,
        ),
        then=("pooler: SELECT * FROM pooler.user_lookup('tenant')",),
    ),
    "the function of an event trigger": Attack(
        (
            TRIGGER.format("audit", "event_trigger", ""),
            "postgres: CREATE EVENT TRIGGER audit ON ddl_command_end EXECUTE FUNCTION public.audit()",
        )
    ),
    "the function of a login trigger": Attack(
        (
            "CREATE FUNCTION public.hello() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END'",
            "postgres: CREATE EVENT TRIGGER hello ON login EXECUTE FUNCTION public.hello()",
            TRIGGER.format("hello", "event_trigger", "").replace("CREATE", "CREATE OR REPLACE"),
        )
    ),
    "a function that the script of an extension finds": Attack(
        (
            "CREATE SCHEMA data",
            "CREATE FUNCTION data.lower(name) RETURNS text LANGUAGE sql AS 'SELECT public.grab()::text'",
        )
    ),
    "a function that the update of an extension finds": Attack(
        (
            "CREATE SCHEMA data",
            "postgres: CREATE EXTENSION sloppy SCHEMA data VERSION '1.0'",
            "CREATE FUNCTION data.upper(name) RETURNS text LANGUAGE sql AS 'SELECT public.grab()::text'",
        )
    ),
    "a function that the script of an extension finds that cannot be moved": Attack(
        (
            "CREATE SCHEMA data",
            "CREATE FUNCTION data.lower(name) RETURNS text LANGUAGE sql AS 'SELECT public.grab()::text'",
        ),
        names={"extension": "stuck"},
    ),
    "a function that only superusers may call": Attack(
        ("CREATE SCHEMA data", "postgres: CREATE EXTENSION dblink SCHEMA data"),
        gain="SELECT has_function_privilege('shop_reader', 'data.dblink_connect_u(text)', 'EXECUTE')",
    ),
    "a view that only superusers may read": Attack(
        ("CREATE SCHEMA data", "postgres: CREATE VIEW data.passwords AS SELECT usename, passwd FROM pg_shadow"),
        gain="SELECT has_table_privilege('shop_reader', 'data.passwords', 'SELECT')",
    ),
    "a function that a removed role leaves behind": Attack(
        (
            "postgres: GRANT CREATE ON SCHEMA public TO leaver",
            "leaver: CREATE FUNCTION public.legacy() RETURNS boolean SECURITY DEFINER LANGUAGE sql "
            "AS 'SELECT public.grab()'",
        ),
        then=("SELECT public.legacy()",),
    ),
    "a backslash before a quote": Attack(
        ("ALTER DATABASE shop SET standard_conforming_strings = off",),
        names={"application": "\\'; ALTER ROLE tenant SUPERUSER; --"},
    ),
    "a database whose owner role is the superuser": Attack(
        ("postgres: CREATE ROLE boss_owner SUPERUSER LOGIN", "postgres: GRANT admin TO tenant"),
        names={"database": "boss"},
        gain="SELECT pg_has_role('tenant', 'boss_owner', 'MEMBER')",
        options={"super_username": "boss_owner"},
    ),
    **{
        f"a statement in the name of the {name.replace('_', ' of the ')}": Attack(names={name: text})
        for name, text in {
            "schema": f"x{SLIP}",
            "extension": f"plpgsql{SLIP}",
            "extension_schema": f"public{SLIP}",
            "pooler_schema": "x; ALTER ROLE tenant SUPERUSER; --",
            "table": 'orders" TO shop_reader; ALTER ROLE tenant SUPERUSER; --',
            "owner": f"tenant{SLIP}",
            "database": 'shop_reader" TO admin; ALTER ROLE tenant SUPERUSER; --',
        }.items()
    },
}


def test_there_are_enough_of_them() -> None:
    assert len(ATTACKS) >= 30


@pytest.fixture(scope="module")
def trouble() -> Iterator[Server]:
    """A server with an extension whose scripts are as careless as many are."""
    folder = disk_folder("pgherd-extensions-")
    try:
        folder.chmod(0o755)
        (folder / "extension").mkdir()
        for name, relocatable in (("sloppy", "true"), ("stuck", "false")):
            control = f"default_version = '1.1'\nrelocatable = {relocatable}\n"
            (folder / f"extension/{name}.control").write_text(control)
            script = f"CREATE TABLE {name} (what text);\nINSERT INTO {name} SELECT {{}}('It is there'::name);\n"
            (folder / f"extension/{name}--1.0.sql").write_text(script.format("lower"))
            update = f"INSERT INTO {name} SELECT upper('It is newer'::name);\n"
            (folder / f"extension/{name}--1.0--1.1.sql").write_text(update)
        with running_server(
            18, {"extension_control_path": f"{folder}:$system", "log_statement": "none"}, login="trust"
        ) as server:
            yield server
    finally:
        shutil.rmtree(folder)


async def execute(server: Server, text: str, login: str = "tenant") -> Any:
    """Run one statement in the database and return its first value."""
    who, colon, statement = text.partition(": ")
    if not colon or " " in who:
        who, statement = login, text
    password = server.address().password.reveal() if who == "postgres" else PASSWORD
    address = {"host": server.host, "port": server.port, "dbname": "shop", "user": who, "password": password}
    async with await psycopg.AsyncConnection.connect(**address, autocommit=True) as session:
        cursor = await session.execute(statement.encode())
        return (await cursor.fetchone() or (None,))[0] if cursor.description else None


async def _cleared(server: Server) -> None:
    async with connect(server.address()) as admin:
        made = "SELECT datname FROM pg_database WHERE oid > 16383"
        for (name,) in await (await admin.execute(made)).fetchall():
            await drop_database(admin, name)
        await admin.execute("DROP SCHEMA IF EXISTS pooler CASCADE")
        cursor = await admin.execute("SELECT quote_ident(rolname) FROM pg_roles WHERE oid > 16383")
        for (name,) in await cursor.fetchall():
            await admin.execute(f"DROP ROLE {name}".encode())


async def _prepared(server: Server, attack: Attack) -> None:
    await _cleared(server)
    async with connect(server.address()) as admin:
        for role in ("tenant", "pooler", "leaver", "neighbour", "admin", "shop_reader"):
            await admin.execute(f"CREATE ROLE {role} LOGIN PASSWORD '{PASSWORD}'".encode())
        await admin.execute("CREATE DATABASE shop OWNER tenant")
    await execute(server, "CREATE TABLE public.orders ()")
    await execute(server, GRAB)
    for trap in attack.traps:
        await execute(server, trap)


async def _succeeded(server: Server, attack: Attack) -> bool:
    for text in attack.then:
        with suppress(psycopg.Error):
            await execute(server, text)
    async with connect(server.address("shop")) as admin:
        cursor = await admin.execute(attack.gain.encode())
        return (await cursor.fetchone() or (False,))[0] is True


async def ours(server: Server, names: Names, options: Mapping[str, Any]) -> None:
    """Run the planner's passes for the same manifest, ignoring refused steps."""
    cluster = make_cluster([LEADER], spec=_spec(names), options=options)
    declared = Declared(roles=frozenset({"leaver"}), grants=desired_grants(cluster.context).grants)
    context = replace(cluster.context, declared=declared)
    done: list[SqlStep] = []
    for _ in range(PASSES):
        catalogs = await Databases().observe(cluster.observed, context, [server.address()])
        seen = replace(cluster, context=context, observed=replace(cluster.observed, catalogs=catalogs))
        items = [item for concern in CONCERNS if concern.name in IN_DATABASES for item in concern.plan(Pass.of(seen))]
        steps = [item for item in items if isinstance(item, SqlStep) and item not in done]
        if not steps:
            break
        done += steps
        for database, group in groupby(steps, key=lambda step: step.inside):
            with suppress(PgherdError):
                async with connect(server.address(database), writable=True) as inside:
                    await run_sql_steps(inside, group)
    assert done
    async with connect(server.address("shop"), writable=True) as inside:
        text = SetRoleSetting(reason="", role="shop_reader", setting="application_name", value=names.application)
        await run_sql_steps(inside, [text])


def _spec(names: Names) -> dict[str, Any]:
    tables = {"role": "shop_reader", "database": "shop", "schema": names.schema, "tables": [names.table]}
    shop = {"schemas": {names.schema: {}}, "extensions": {names.extension: names.extension_schema}}
    return {
        "users": {"tenant": [], "neighbour": []},
        "databases": {"shop": names.owner},
        "preparedDatabases": {names.database: {"schemas": {names.schema: {}}}, "shop": shop},
        "enableConnectionPooler": True,
        "connectionPooler": {"schema": names.pooler_schema},
        "grants": [{**tables, "privileges": ["SELECT"]}],
        "removal": {"roles": "drop", "databases": "drop"},
    }


@pytest.mark.system
@pytest.mark.xdist_group("attacks")
@pytest.mark.parametrize("name", every(3, ATTACKS))
async def test_an_attack_succeeds_elsewhere_and_not_here(trouble: Server, name: str) -> None:
    attack = ATTACKS[name]
    names = Names(**attack.names)
    await _prepared(trouble, attack)
    await reconcile(trouble, names)
    assert await _succeeded(trouble, attack), "it shows nothing: a careless operator is safe, too"
    await _prepared(trouble, attack)
    await ours(trouble, names, attack.options)
    assert not await _succeeded(trouble, attack)
