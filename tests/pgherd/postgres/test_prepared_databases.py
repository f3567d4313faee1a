"""Prepared databases on real servers: privileges, options that are enabled later, and repairs."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from itertools import groupby
from typing import Any

import psycopg
import pytest
from psycopg import sql

from localkube.node.packages import ensure_extension
from pgherd.act import initialization
from pgherd.act.sql import run_sql_steps
from pgherd.desired.context import Context, Credential
from pgherd.desired.databases.contents import DesiredContents
from pgherd.desired.databases.databases import desired_databases
from pgherd.desired.databases.prepared import default_users
from pgherd.desired.databases.roles import desired_roles
from pgherd.desired.databases.schemas import desired_schemas
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.key import Key
from pgherd.facts.observed import Observed
from pgherd.observe.passwords import PasswordChecks
from pgherd.plan.databases.creation_warnings import creation_warnings
from pgherd.plan.databases.databases import database_changes
from pgherd.plan.databases.guests import guest_changes
from pgherd.plan.databases.initialization import InitializeDatabase
from pgherd.plan.databases.roles import available_roles, role_changes
from pgherd.plan.databases.schemas import schema_changes
from pgherd.plan.databases.sql_steps import CreateDatabase, SqlStep
from pgherd.plan.plan import Blocked
from pgherd.postgres.catalogs import read_catalogs, read_installable
from pgherd.postgres.connection import Connection, connect, fetch
from pgherd.postgres.contents import read_contents
from tests.pgherd.plan.demo_context import PASSWORD, context
from tests.pgherd.postgres.databases import drop_database
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, package_cache

pytestmark = pytest.mark.system

BOTH = {"bar": {"defaultUsers": True, "schemas": {"data": {"defaultUsers": True}, "plain": {"defaultRoles": False}}}}

ROLES = ("bar_reader", "bar_writer")


@pytest.fixture
async def clean(conn: Connection) -> AsyncIterator[Connection]:
    """A server with the administrator role. The test's objects are dropped afterwards."""
    await conn.execute("CREATE ROLE admin CREATEDB")
    yield conn
    made = await fetch(conn, "SELECT datname FROM pg_database WHERE NOT datistemplate AND datname <> 'postgres'")
    for (name,) in made:
        await drop_database(conn, name)
    roles = await fetch(conn, r"SELECT rolname FROM pg_roles WHERE rolname <> 'postgres' AND rolname NOT LIKE 'pg\_%%'")
    for (name,) in roles:
        await conn.execute(sql.SQL("DROP ROLE {}").format(sql.Identifier(name)))


def request(prepared: dict[str, Any], **spec: Any) -> Context:
    """Return a manifest with these databases, whose Secrets exist."""
    bare = context({"users": {}, "databases": {}, "preparedDatabases": prepared, **spec})
    roles = ["standby", *(role for role, _ in default_users(bare))]
    logins = {role: Credential(username=role, password=PASSWORD) for role in roles}
    logins["postgres"] = Credential(username="postgres", password=SUPERUSER_PASSWORD)
    return replace(bare, credentials=logins)


async def observe(server: Server, conn: Connection, ctx: Context) -> Catalogs:
    roles, schemas = desired_roles(ctx), desired_schemas(ctx)
    catalogs = await PasswordChecks().checked(Key("default", "a"), await read_catalogs(conn, roles.names), roles)
    contents = {}
    for database in sorted(set(schemas) & set(catalogs.databases)):
        async with connect(server.address(database)) as inside:
            contents[database] = await read_contents(inside, DesiredContents(schemas=schemas), database)
    return replace(catalogs, contents=contents, installable=await read_installable(conn))


def planned(ctx: Context, catalogs: Catalogs) -> list[SqlStep]:
    roles = desired_roles(ctx)
    items = [
        *role_changes(roles, catalogs),
        *database_changes(desired_databases(ctx, roles), roles, catalogs),
        *schema_changes(desired_schemas(ctx), catalogs, available_roles(roles, catalogs)),
        *guest_changes(ctx, catalogs, available_roles(roles, catalogs)),
    ]
    assert not [item for item in items if isinstance(item, Blocked)]
    return [item for item in items if isinstance(item, SqlStep)]


async def run(server: Server, steps: list[SqlStep]) -> None:
    for database, group in groupby(steps, key=lambda step: step.inside):
        async with connect(server.address(database), writable=True) as inside:
            assert await run_sql_steps(inside, group) == ()


async def settle(server: Server, conn: Connection, ctx: Context) -> list[str]:
    """Plan and run; the second plan must be empty, and running the steps again changes nothing."""
    steps = planned(ctx, await observe(server, conn, ctx))
    await run(server, steps)
    # Before PostgreSQL 15, a new database stays closed until its schema public is.
    created = await observe(server, conn, ctx)
    for step in steps:
        if isinstance(step, CreateDatabase) and created.awaits_initialization(step.database):
            opening = InitializeDatabase(reason="", namespace="", database=step.database, owner=step.owner, scripts=())
            await initialization.run(None, server.address(), opening)
    assert planned(ctx, await observe(server, conn, ctx)) == []
    await run(server, steps)
    assert planned(ctx, await observe(server, conn, ctx)) == []
    return [step.describe() for step in steps]


@asynccontextmanager
async def as_role(server: Server, role: str, database: str = "bar") -> AsyncIterator[Any]:
    """A session that logs in as this role, or, for one without a login, becomes it."""
    login = role.endswith("_user")
    address = {"host": server.host, "port": server.port, "dbname": database, "autocommit": True}
    user, password = (role, PASSWORD) if login else ("postgres", server.address().password)
    async with await psycopg.AsyncConnection.connect(**address, user=user, password=password.reveal()) as session:
        if not login:
            await session.execute(sql.SQL("SET ROLE {}").format(sql.Identifier(role)))
        yield session


async def test_owner_writer_and_reader_can_do_what_their_names_say(server: Server, clean: Connection) -> None:
    await settle(server, clean, request(BOTH))
    for owner in ("bar_owner_user", "bar_data_owner_user", "bar_owner", "bar_data_owner"):
        table = sql.Identifier("data", f"by_{owner}")
        async with as_role(server, owner) as session:
            await session.execute(sql.SQL("CREATE TABLE {} (id serial, name text)").format(table))
        for writer in ("bar_writer_user", "bar_data_writer_user"):
            async with as_role(server, writer) as session:
                await session.execute(sql.SQL("INSERT INTO {} (name) VALUES ('a')").format(table))
                with pytest.raises(psycopg.errors.InsufficientPrivilege):
                    await session.execute(sql.SQL("DROP TABLE {}").format(table))
        for reader in ("bar_reader_user", "bar_data_reader_user"):
            async with as_role(server, reader) as session:
                rows = await (await session.execute(sql.SQL("SELECT name FROM {}").format(table))).fetchall()
                assert rows == [("a",), ("a",)]
                with pytest.raises(psycopg.errors.InsufficientPrivilege):
                    await session.execute(sql.SQL("DELETE FROM {}").format(table))


@pytest.mark.parametrize("server", [16], indirect=True, ids=["pg16"])
async def test_the_remaining_statements_run_after_a_crash(server: Server, clean: Connection) -> None:
    ctx = request(
        {"bar": {"schemas": {"data": {}, "plain": {"defaultRoles": False}}, "extensions": {"hstore": "data"}}}
    )
    steps = planned(ctx, await observe(server, clean, ctx))
    expected = [step.describe() for step in steps]
    for step in steps:
        await run(server, [step])
        expected.pop(0)
        assert [left.describe() for left in planned(ctx, await observe(server, clean, ctx))] == expected


async def test_names_without_a_schema_are_found(server: Server, clean: Connection) -> None:
    await settle(server, clean, request(BOTH))
    async with as_role(server, "bar_owner_user") as session:
        assert await (await session.execute("SHOW search_path")).fetchone() == ('"$user", data, plain',)
        await session.execute("CREATE TABLE first (id int)")
        assert await (await session.execute("SELECT 'first'::regclass::oid = 'data.first'::regclass")).fetchone() == (
            True,
        )


async def test_a_new_schema_does_not_change_which_table_an_application_finds(server: Server, clean: Connection) -> None:
    """The Zalando operator created ``data``, in random order. ``archive`` is added later but sorts before it."""
    await settle(server, clean, request({"bar": {"schemas": {"data": {}, "more": {}}}}))
    await clean.execute('ALTER ROLE bar_reader SET search_path = "$user", more, data')
    await settle(server, clean, request({"bar": {"schemas": {"archive": {}, "data": {}, "more": {}}}}))
    paths = {name: role.settings["search_path"] for name, role in (await read_catalogs(clean, ROLES)).roles.items()}
    assert paths == {"bar_reader": '"$user", more, data, archive', "bar_writer": '"$user", data, more, archive'}


async def test_a_later_login_and_schema_get_the_same_privileges(server: Server, clean: Connection) -> None:
    """The Zalando operator sets default privileges only when it creates a database or a schema (spec lifecycle
    W-23).
    """
    await settle(server, clean, request({"bar": {"schemas": {"data": {"defaultRoles": False}}}}))
    async with as_role(server, "bar_owner") as session:
        await session.execute("CREATE TABLE data.old (id int)")
        await session.execute("CREATE SEQUENCE data.numbers")
        await session.execute("CREATE FUNCTION data.one(text) RETURNS int LANGUAGE sql AS 'SELECT 1'")
        await session.execute("CREATE TYPE data.colour AS ENUM ('red')")
        await session.execute("REVOKE EXECUTE ON FUNCTION data.one FROM PUBLIC")
    await settle(server, clean, request({"bar": {"schemas": {"data": {"defaultUsers": True}, "more": {}}}}))
    async with as_role(server, "bar_data_reader_user") as session:
        assert await (await session.execute("SELECT data.one('')")).fetchone() == (1,)
        assert await (await session.execute("SELECT * FROM data.old")).fetchall() == []
    async with as_role(server, "bar_data_writer_user") as session:
        await session.execute("INSERT INTO data.old VALUES (nextval('data.numbers'))")
    async with as_role(server, "bar_data_owner_user") as session:
        await session.execute("CREATE TABLE data.new (id int)")
    for reader in ("bar_reader", "bar_data_reader"):
        async with as_role(server, reader) as session:
            await session.execute("SELECT * FROM data.new")


DRIFT = {
    "ALTER ROLE bar_reader RESET ALL": 'set search_path of role/bar_reader to "$user", "data"',
    "REVOKE bar_reader FROM bar_writer": "make role/bar_writer member of role/bar_reader",
    "ALTER DATABASE bar OWNER TO admin": "make bar_owner the owner of database/bar"
    "; admin keeps its tables until you run there: REASSIGN OWNED BY admin TO bar_owner",
    "ALTER SCHEMA data OWNER TO admin": "make bar_data_owner the owner of schema data in database/bar",
    "REVOKE USAGE ON SCHEMA data FROM bar_reader": "grant on schema data of database/bar: USAGE to bar_reader",
    "ALTER DEFAULT PRIVILEGES FOR ROLE bar_data_owner IN SCHEMA data REVOKE SELECT ON TABLES FROM bar_reader": (
        "share objects that bar_data_owner creates in schema data of database/bar with bar_reader"
    ),
}


async def test_drift_is_repaired(server: Server, clean: Connection) -> None:
    ctx = request({"bar": {}})
    await settle(server, clean, ctx)
    async with connect(server.address("bar"), writable=True) as inside:
        for harm in DRIFT:
            await inside.execute(harm.encode())
    public = ["grant CREATE on schema public of database/bar to role/bar_owner"] if server.major < 15 else []
    assert sorted(await settle(server, clean, ctx)) == sorted(
        [*DRIFT.values(), *public, "grant CONNECT on database/bar to role/admin"]
    )


async def test_a_previous_owner_keeps_working(server: Server, clean: Connection) -> None:
    ctx = request({"bar": {}})
    await settle(server, clean, ctx)
    await clean.execute("CREATE ROLE app")
    async with connect(server.address("bar"), writable=True) as inside:
        await inside.execute("ALTER SCHEMA data OWNER TO app")
    await settle(server, clean, ctx)
    async with as_role(server, "app") as session:
        await session.execute("CREATE TABLE data.mine (id int)")


async def test_privileges_that_a_user_revoked_on_a_table_stay_revoked(server: Server, clean: Connection) -> None:
    ctx = request({"bar": {"schemas": {"data": {}}}})
    await settle(server, clean, ctx)
    async with as_role(server, "bar_data_owner") as session:
        await session.execute("CREATE TABLE data.salaries (id int)")
        await session.execute("REVOKE ALL ON data.salaries FROM bar_reader, bar_data_reader")
    assert await settle(server, clean, ctx) == []
    async with as_role(server, "bar_reader") as session:
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            await session.execute("SELECT * FROM data.salaries")


async def test_the_schema_public_keeps_its_owner_and_can_be_used(server: Server, clean: Connection) -> None:
    ctx = request({"bar": {"schemas": {"public": {}}}})
    await settle(server, clean, ctx)
    async with as_role(server, "bar_public_owner") as session:
        await session.execute("CREATE TABLE public.mine (id int)")
    async with as_role(server, "bar_public_reader") as session:
        await session.execute("SELECT * FROM public.mine")


async def test_extensions_are_created_moved_and_updated(server: Server, clean: Connection) -> None:
    def with_extension(schema: str) -> Context:
        return request({"bar": {"extensions": {"hstore": schema}, "schemas": {"data": {}, "more": {}}}})

    assert "create extension hstore in schema data of database/bar" in await settle(
        server, clean, with_extension("data")
    )
    assert await settle(server, clean, with_extension("more")) == [
        "move extension hstore of database/bar to schema more"
    ]
    async with connect(server.address("bar"), writable=True) as inside:
        await inside.execute("DROP EXTENSION hstore")
        await inside.execute("CREATE EXTENSION hstore SCHEMA more VERSION '1.4'")
        ((newest,),) = await fetch(
            inside, "SELECT default_version FROM pg_available_extensions() WHERE name = 'hstore'"
        )
    assert await settle(server, clean, with_extension("more")) == [
        f"update extension hstore of database/bar to {newest}"
    ]


@pytest.mark.parametrize("server", [16], indirect=True, ids=["pg16"])
async def test_an_extension_without_an_update_path_is_left_alone(server: Server, clean: Connection) -> None:
    ctx = request({"bar": {"extensions": {"hstore": "data"}}})
    await settle(server, clean, ctx)
    async with connect(server.address("bar"), writable=True) as inside:
        await inside.execute("UPDATE pg_extension SET extversion = 'of my own' WHERE extname = 'hstore'")
    assert planned(ctx, await observe(server, clean, ctx)) == []


async def test_odd_names_are_quoted(server: Server, clean: Connection) -> None:
    ctx = request({"Select": {"defaultUsers": True, "schemas": {"Order": {}, "table": {"defaultRoles": False}}}})
    await settle(server, clean, ctx)
    async with as_role(server, "Select_owner_user", "Select") as session:
        await session.execute('CREATE TABLE "Order"."it\'s "" odd" (id int)')
    async with connect(server.address("Select"), writable=True) as inside:
        await inside.execute(
            'ALTER DEFAULT PRIVILEGES FOR ROLE "Select_owner_user" IN SCHEMA "Order" '
            'REVOKE ALL ON TABLES FROM "Select_Order_reader"'
        )
    assert len(await settle(server, clean, ctx)) == 1


async def test_the_default_schema_comes_first_only_for_new_roles(server: Server, clean: Connection) -> None:
    await settle(server, clean, request({"old": {"defaultUsers": True}}))
    section = {"defaultUsers": True, "defaultSchema": "public"}
    await settle(server, clean, request({"old": section, "new-shop": section}))
    for database, schema in {"old": "data", "new-shop": "public"}.items():
        async with as_role(server, f"{database}_owner_user", database) as session:
            await session.execute("CREATE TABLE plain (); CREATE TABLE public.one (); CREATE TABLE data.other ()")
        async with as_role(server, f"{database}_reader_user", database) as session:
            await session.execute(f"SELECT FROM {schema}.plain, one, other")


async def test_an_extension_follows_those_that_it_requires(server: Server, clean: Connection) -> None:
    await clean.execute('CREATE DATABASE "photo-library"')
    options = {"photo-library": {"extensions": ["earthdistance", "hstore"]}}
    async with connect(server.address("photo-library")) as inside:
        await inside.execute("CREATE SCHEMA own; CREATE EXTENSION hstore SCHEMA own VERSION '1.4'")
    ctx = request(BOTH, databases={"photo-library": "postgres"}, databaseOptions=options)
    assert [step for step in await settle(server, clean, ctx) if "photo-library" in step] == [
        "create extension cube in schema public of database/photo-library",
        "create extension earthdistance in schema public of database/photo-library",
    ]
    catalogs = await observe(server, clean, ctx)
    observed = Observed(Key("default", "a"), None, None, creations=catalogs.creations, last_catalogs=catalogs)
    (warning,) = creation_warnings(observed, ctx)
    assert "hstore has version 1.4" in warning.message


@pytest.mark.long
@pytest.mark.parametrize("server", [18], indirect=True, ids=["pg18"])
async def test_an_extension_with_a_fixed_schema(server: Server, clean: Connection) -> None:
    ensure_extension("postgis", 18, package_cache())
    await clean.execute("CREATE DATABASE maps")
    options = {"maps": {"extensions": ["postgis_topology"]}}
    await settle(server, clean, request(BOTH, databases={"maps": "postgres"}, databaseOptions=options))
    async with as_role(server, "postgres", "maps") as session:
        await session.execute("CREATE TABLE places (place geometry); SELECT FROM public.places, topology.layer")
