"""Lookup functions and publications on real servers: installation, verification, repair and protection."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping

import psycopg
import pytest
from psycopg import sql

from pgherd.act.outcome import Failure
from pgherd.act.sql import run_sql_steps
from pgherd.desired.databases.contents import DesiredContents
from pgherd.desired.databases.pooler_lookup import DesiredLookup
from pgherd.desired.streams.replication import DesiredPublications
from pgherd.errors import DatabaseError
from pgherd.facts.databases.catalogs import Catalogs, RoleFacts
from pgherd.facts.databases.contents import Contents
from pgherd.plan.databases.pooler_lookup import lookup_changes
from pgherd.plan.databases.publications import publication_changes
from pgherd.plan.databases.sql_steps import ContentStep, InstallLookup
from pgherd.postgres.catalogs import read_catalogs
from pgherd.postgres.connection import Connection, connect, fetch
from pgherd.postgres.contents import read_contents
from tests.pgherd.postgres.databases import drop_database
from tests.support.servers.postgresql_server import Server

pytestmark = pytest.mark.system

DATABASE = "inside"
DESIRED = DesiredLookup("pooler", "front door")


@pytest.fixture
async def inside(server: Server, conn: Connection) -> AsyncIterator[Connection]:
    """A connection to a database of its own, with the pooler's role and one that owns the database."""
    await conn.execute(f"CREATE ROLE \"{DESIRED.role}\" LOGIN PASSWORD 'front'")
    await conn.execute("CREATE ROLE owner LOGIN PASSWORD 'secret'")
    await conn.execute(f"CREATE DATABASE {DATABASE} OWNER owner")
    async with connect(server.address(DATABASE), writable=True) as inside:
        yield inside
    await drop_database(conn, DATABASE)
    await conn.execute("DROP ROLE owner")
    await conn.execute(f'DROP ROLE "{DESIRED.role}"')


async def seen(conn: Connection, lookup: DesiredLookup | None = DESIRED) -> Catalogs:
    contents = await read_contents(conn, DesiredContents(lookup, {}), DATABASE)
    roles = {DESIRED.role: RoleFacts(DESIRED.role, frozenset())}
    return Catalogs(server_version=0, roles=roles, contents={DATABASE: contents})


async def settle(conn: Connection, lookup: DesiredLookup = DESIRED) -> list[InstallLookup]:
    """Plan and run. The second plan must be empty, and running the steps again must change nothing."""
    steps = [step for step in lookup_changes(lookup, await seen(conn, lookup)) if isinstance(step, InstallLookup)]
    for _ in range(2):
        assert await run_sql_steps(conn, steps) == ()
        assert list(lookup_changes(lookup, await seen(conn, lookup))) == []
    return steps


async def look_up(server: Server, login: str, password: str, desired: str) -> tuple[object, ...] | None:
    settings = {"host": server.host, "port": server.port, "dbname": DATABASE, "user": login, "password": password}
    async with await psycopg.AsyncConnection.connect(**settings) as session:
        return await (await session.execute("SELECT * FROM pooler.user_lookup(%s)", [desired])).fetchone()


async def test_only_the_pooler_looks_up_passwords(inside: Connection, server: Server) -> None:
    assert len(await settle(inside)) == 1
    (stored,) = await fetch(inside, "SELECT rolpassword FROM pg_authid WHERE rolname = 'owner'")
    assert await look_up(server, DESIRED.role, "front", "owner") == ("owner", stored[0])
    assert await look_up(server, DESIRED.role, "front", "nobody") == (None, None)
    with pytest.raises(psycopg.errors.InsufficientPrivilege):
        await look_up(server, "owner", "secret", "postgres")


async def test_an_expired_password_is_not_returned(inside: Connection, server: Server) -> None:
    await settle(inside)
    await inside.execute("ALTER ROLE owner VALID UNTIL '2001-01-01'")
    assert await look_up(server, DESIRED.role, "front", "owner") == (None, None)
    await inside.execute("ALTER ROLE owner VALID UNTIL '2999-01-01'")
    assert (await look_up(server, DESIRED.role, "front", "owner") or ())[0] == "owner"


async def test_a_caller_cannot_make_the_function_run_their_own_code(inside: Connection, server: Server) -> None:
    """The body runs as a superuser, so a caller's objects must not shadow those of the catalog."""
    await settle(inside)
    settings = {"host": server.host, "port": server.port, "dbname": DATABASE}
    async with await psycopg.AsyncConnection.connect(
        **settings,
        user=DESIRED.role,
        password="front",
    ) as session:
        await session.execute("CREATE TEMP TABLE pg_shadow (usename name, passwd text, valuntil timestamptz)")
        await session.execute("INSERT INTO pg_shadow VALUES ('owner', 'mine', NULL)")
        await session.execute("SET search_path = pg_temp, pg_catalog")
        (row,) = await (await session.execute("SELECT phash FROM pooler.user_lookup('owner')")).fetchall()
    assert row[0] != "mine"


async def test_the_zalando_function_is_replaced_in_place(inside: Connection, server: Server) -> None:
    await inside.execute("CREATE SCHEMA pooler")
    await inside.execute(
        "CREATE FUNCTION pooler.user_lookup(in i_username text, out uname text, out phash text) RETURNS record AS $$ "
        "BEGIN SELECT usename, passwd FROM pg_catalog.pg_shadow WHERE usename = i_username INTO uname, phash; "
        "RETURN; END; $$ LANGUAGE plpgsql SECURITY DEFINER"
    )
    await inside.execute("CREATE VIEW public.uses_it AS SELECT * FROM pooler.user_lookup('x')")
    (step,) = await settle(inside)
    assert not step.drop_first
    assert (await look_up(server, DESIRED.role, "front", "owner") or ())[0] == "owner"


async def test_removed_objects_are_restored(inside: Connection) -> None:
    await settle(inside)
    for harm in (
        f'REVOKE EXECUTE ON FUNCTION pooler.user_lookup(text) FROM "{DESIRED.role}"',
        f'REVOKE USAGE ON SCHEMA pooler FROM "{DESIRED.role}"',
        "GRANT EXECUTE ON FUNCTION pooler.user_lookup(text) TO PUBLIC",
        "ALTER FUNCTION pooler.user_lookup(text) RESET search_path",
        "ALTER FUNCTION pooler.user_lookup(text) SECURITY INVOKER",
        "DROP FUNCTION pooler.user_lookup(text)",
        "DROP SCHEMA pooler CASCADE",
    ):
        await inside.execute(sql.SQL(harm))
        assert len(await settle(inside)) == 1, harm
    assert await settle(inside) == []


async def test_a_grant_by_a_user_stays(inside: Connection) -> None:
    await settle(inside)
    await inside.execute("GRANT EXECUTE ON FUNCTION pooler.user_lookup(text) TO owner")
    await inside.execute("ALTER FUNCTION pooler.user_lookup(text) SECURITY INVOKER")
    await settle(inside)
    granted = await fetch(inside, "SELECT has_function_privilege('owner', 'pooler.user_lookup(text)', 'EXECUTE')")
    assert granted == [(True,)]


async def test_trap_of_the_databases_owner_is_removed(inside: Connection, server: Server) -> None:
    """A user who makes the function first keeps neither its body nor the right to call it."""
    await inside.execute("SET ROLE owner")
    await inside.execute("CREATE SCHEMA pooler")
    await inside.execute(
        "CREATE FUNCTION pooler.user_lookup(text) RETURNS text LANGUAGE sql AS 'SELECT ''mine''::text'"
    )
    await inside.execute("RESET ROLE")
    (step,) = await settle(inside)
    assert step.drop_first
    with pytest.raises(psycopg.errors.InsufficientPrivilege):
        await look_up(server, "owner", "secret", "postgres")


async def test_foreign_function_with_dependents_is_a_named_failure(inside: Connection) -> None:
    await inside.execute("CREATE SCHEMA pooler")
    await inside.execute(
        "CREATE FUNCTION pooler.user_lookup(text) RETURNS text LANGUAGE sql AS 'SELECT ''mine''::text'"
    )
    await inside.execute("CREATE VIEW public.uses_it AS SELECT pooler.user_lookup('x')")
    (step,) = [step for step in lookup_changes(DESIRED, await seen(inside)) if isinstance(step, InstallLookup)]
    (failure,) = await run_sql_steps(inside, [step])
    assert isinstance(failure, Failure)
    assert isinstance(failure.error, DatabaseError)
    assert "user_lookup" in str(failure.error)
    assert await fetch(inside, "SELECT pooler.user_lookup('x')") == [("mine",)]


async def test_databases_that_are_entered(conn: Connection, inside: Connection) -> None:
    await conn.execute("CREATE DATABASE closed ALLOW_CONNECTIONS false")
    await conn.execute("CREATE DATABASE broken")
    await conn.execute("UPDATE pg_catalog.pg_database SET datconnlimit = -2 WHERE datname = 'broken'")
    try:
        found = await read_catalogs(conn, [])
        assert {one.name for one in found.databases.values() if one.is_entered} == {"postgres", DATABASE}
    finally:
        for name in ("closed", "broken"):
            await conn.execute(sql.SQL("DROP DATABASE {}").format(sql.Identifier(name)))


async def publish(conn: Connection, desired: Mapping[str, DesiredPublications]) -> list[ContentStep]:
    steps = [s for s in publication_changes(desired, await seen(conn, None)) if isinstance(s, ContentStep)]
    for _ in range(2):
        assert await run_sql_steps(conn, steps) == ()
        assert list(publication_changes(desired, await seen(conn, None))) == []
    return steps


async def test_life_of_a_publication(inside: Connection) -> None:
    hostile = ("Odd schema", 'ta"ble')
    await inside.execute('CREATE SCHEMA "Odd schema"')
    await inside.execute('CREATE TABLE "Odd schema"."ta""ble" (id int)')
    await inside.execute("CREATE TABLE public.orders (id int)")
    await inside.execute("CREATE TABLE public.items (id int)")
    await inside.execute("CREATE PUBLICATION of_a_person FOR TABLE public.orders")
    await inside.execute("CREATE PUBLICATION fes_of_a_user FOR TABLE public.orders")
    await inside.execute("ALTER PUBLICATION fes_of_a_user OWNER TO owner")
    orders, items = ("public", "orders"), ("public", "items")
    steps = await publish(inside, {DATABASE: {"fes_inside_a": frozenset({orders, hostile})}})
    assert [step.describe() for step in steps] == [
        'create publication/fes_inside_a in database/inside for Odd schema.ta"ble, public.orders'
    ]
    assert len(await publish(inside, {DATABASE: {"fes_inside_a": frozenset({items})}})) == 1
    await inside.execute("ALTER PUBLICATION fes_inside_a SET (publish = 'insert, update, delete, truncate')")
    assert len(await publish(inside, {DATABASE: {"fes_inside_a": frozenset({items})}})) == 1
    kinds = await fetch(
        inside, "SELECT pubinsert, pubupdate, pubdelete, pubtruncate FROM pg_publication WHERE pubname = 'fes_inside_a'"
    )
    assert kinds == [(True, True, False, False)]
    assert len(await publish(inside, {})) == 1
    assert await fetch(inside, "SELECT pubname FROM pg_publication ORDER BY 1") == [
        ("fes_of_a_user",),
        ("of_a_person",),
    ]


async def test_publication_of_a_missing_table_is_a_named_failure(inside: Connection) -> None:
    steps = list(
        publication_changes({DATABASE: {"fes_inside_a": frozenset({("public", "absent")})}}, await seen(inside))
    )
    failures = await run_sql_steps(inside, [step for step in steps if isinstance(step, ContentStep)])
    assert ["absent" in str(failure) for failure in failures] == [True]
    found = await read_contents(inside, DesiredContents(None, {}), DATABASE)
    assert found == Contents()
