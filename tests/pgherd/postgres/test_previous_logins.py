"""Logins of earlier rotations on real servers: their objects move to the role, and obstacles are found first."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest

from pgherd.act.sql import run_sql_step
from pgherd.errors import DatabaseError
from pgherd.plan.databases.sql_steps import DropRole, HandOver
from pgherd.postgres.catalogs import read_catalogs
from pgherd.postgres.connection import Connection, connect, fetch
from tests.pgherd.postgres.databases import drop_database
from tests.support.servers.postgresql_server import Server

LOGIN = "app250101"


@pytest.fixture
async def shop(conn: Connection, server: Server) -> AsyncIterator[Connection]:
    """A database in which the previous login created a table and let others read it."""
    for statement in (
        "CREATE ROLE app LOGIN",
        "CREATE ROLE reader",
        f"CREATE ROLE {LOGIN} LOGIN IN ROLE app",
        f"CREATE DATABASE shop OWNER {LOGIN}",
    ):
        await conn.execute(statement)  # type: ignore[call-overload]
    async with connect(server.address("shop")) as inside:
        await inside.execute(
            "CREATE SCHEMA s; CREATE TABLE s.t (n) AS SELECT 1; GRANT USAGE, CREATE ON SCHEMA s TO app"
        )
        await inside.execute("ALTER TABLE s.t OWNER TO app250101; SET ROLE app250101; GRANT SELECT ON s.t TO reader")
        await inside.execute("RESET ROLE")
        yield inside
    await drop_database(conn, "shop")
    for role in (LOGIN, "reader", "app"):
        await conn.execute(f"DROP ROLE IF EXISTS {role}")  # type: ignore[call-overload]


async def test_a_previous_login_hands_over_its_objects_and_is_dropped(conn: Connection, shop: Connection) -> None:
    seen = await read_catalogs(conn, ["app", "postgres"])
    assert seen.roles.keys() == {"app", "postgres", LOGIN}
    assert seen.roles[LOGIN].is_member_of("app")
    assert (seen.roles[LOGIN].owns_in, seen.roles[LOGIN].needed_in) == ({"postgres", "shop"}, frozenset())
    with pytest.raises(DatabaseError, match="cannot be dropped"):
        await run_sql_step(conn, DropRole(reason="", role=LOGIN))
    for database, inside in (("postgres", conn), ("shop", shop)):
        await run_sql_step(inside, HandOver(reason="", role=LOGIN, heir="app", database=database))
    assert (await read_catalogs(conn, ["app"])).roles[LOGIN].owns_in == frozenset()
    for _ in range(2):
        await run_sql_step(conn, DropRole(reason="", role=LOGIN))
    assert (await read_catalogs(conn, ["app"])).databases["shop"].owner == "app"
    ((rights, rows),) = await fetch(
        shop, "SELECT relacl::text, (SELECT count(*) FROM s.t) FROM pg_class WHERE oid = 's.t'::regclass"
    )
    assert "reader=r/app" in rights
    assert rows == 1


@pytest.mark.parametrize(
    "own",
    [
        f"GRANT SELECT ON s.u TO {LOGIN}",
        f"ALTER DEFAULT PRIVILEGES FOR ROLE {LOGIN} GRANT SELECT ON TABLES TO reader",
    ],
)
async def test_direct_privileges_of_a_previous_login_are_detected(conn: Connection, shop: Connection, own: str) -> None:
    await shop.execute("CREATE TABLE s.u ()")
    await shop.execute(own)  # type: ignore[call-overload]
    assert (await read_catalogs(conn, ["app"])).roles[LOGIN].needed_in == {"shop"}
