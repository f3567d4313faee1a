"""``spec.grants`` and ``spec.removal`` on real servers: granting, repairing, revoking, locking out and dropping."""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from typing import Any

import pytest
from psycopg import sql

from pgherd.act.outcome import Failure
from pgherd.act.sql import run_sql_steps
from pgherd.desired.context import Context
from pgherd.desired.databases.contents import desired_contents
from pgherd.desired.databases.removal import left
from pgherd.desired.databases.roles import desired_roles
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.key import Key
from pgherd.facts.observed import Observed
from pgherd.plan.comparison.declared import declared, with_declared
from pgherd.plan.databases.access_steps import DropPrivileges
from pgherd.plan.databases.grants import grant_changes
from pgherd.plan.databases.removal import database_removal, role_removal
from pgherd.plan.databases.sql_steps import SqlStep
from pgherd.plan.plan import Blocked
from pgherd.postgres.catalogs import read_catalogs
from pgherd.postgres.connection import Connection, connect, fetch
from pgherd.postgres.contents import read_contents
from pgjobs.keys import DECLARED
from tests.pgherd.plan.demo_context import context
from tests.pgherd.plan.worlds import decoded
from tests.pgherd.postgres.databases import drop_database
from tests.support.servers.postgresql_server import Server

pytestmark = pytest.mark.system

PASSES = 12


@dataclass
class Cluster:
    """One server, and the record that the operator keeps on the StatefulSet."""

    server: Server
    conn: Connection
    record: str = ""

    async def want(self, **spec: Any) -> list[str]:
        """Run passes with this manifest until it settles. Return the steps, then the blocked changes."""
        done: list[str] = []
        for _ in range(PASSES):
            manifest = {"kind": "StatefulSet", "metadata": {"name": "a", "annotations": {DECLARED: self.record}}}
            ctx = replace(context({"users": {}, "databases": {}, **spec}), declared=declared(decoded(manifest)))
            catalogs = await self._observe(ctx)
            steps, blocked = _planned(ctx, catalogs)
            observed = Observed(Key("default", "a"), None, None, catalogs=catalogs)
            written = with_declared(observed, ctx, {"metadata": {}})["metadata"].get("annotations", {})
            if not steps and written.get(DECLARED, "") == self.record:
                return [*done, *map(str, blocked)]
            self.record = written.get(DECLARED, "")
            for step in steps:
                async with connect(self.server.address(step.inside), writable=True) as inside:
                    assert await run_sql_steps(inside, [step]) == ()
            done += [step.describe() for step in steps]
        raise AssertionError(f"no end in sight: {done}")

    async def _observe(self, ctx: Context) -> Catalogs:
        desired = desired_contents(ctx)
        catalogs = await read_catalogs(self.conn, desired_roles(ctx).names | desired.grantees, left(ctx).roles)
        contents = {}
        for name, database in catalogs.databases.items():
            if database.is_entered and desired.asks_for(name):
                async with connect(self.server.address(name)) as inside:
                    contents[name] = await read_contents(inside, desired, name)
        return replace(catalogs, contents=contents)

    async def run(self, *commands: str, database: str = "shop", role: str = "") -> list[Any]:
        """Run SQL as a superuser or as ``role``, and return the rows of the last command."""
        async with connect(self.server.address(database), writable=True) as inside:
            if role:
                await inside.execute(sql.SQL("SET ROLE {}").format(sql.Identifier(role)))
            for command in commands:
                cursor = await inside.execute(command.encode())
            return await cursor.fetchall() if cursor.description else []

    async def may(self, role: str, privilege: str, table: str) -> bool:
        ((answer,),) = await self.run(f"SELECT has_table_privilege('{role}', '{table}', '{privilege}')")
        return bool(answer)


def _planned(ctx: Context, catalogs: Catalogs) -> tuple[list[SqlStep], list[Blocked]]:
    roles = frozenset(catalogs.roles)
    items = [*grant_changes(ctx, catalogs, roles), *database_removal(ctx, catalogs), *role_removal(ctx, catalogs)]
    return [item for item in items if isinstance(item, SqlStep)], [item for item in items if isinstance(item, Blocked)]


@pytest.fixture
async def cluster(server: Server, conn: Connection) -> AsyncIterator[Cluster]:
    """A shop with two tables, its owner, and an analyst."""
    made = Cluster(server, conn)
    for role in ("owner", "analyst", "app"):
        await conn.execute(sql.SQL("CREATE ROLE {} LOGIN").format(sql.Identifier(role)))
    await conn.execute("CREATE DATABASE shop OWNER owner")
    await made.run(
        "CREATE SCHEMA data", "CREATE TABLE data.orders (id serial)", "CREATE TABLE data.items ()", role="owner"
    )
    yield made
    for (name,) in await fetch(conn, "SELECT datname FROM pg_database WHERE datname IN ('shop', 'archive')"):
        await drop_database(conn, name)
    for (name,) in await fetch(conn, r"SELECT rolname FROM pg_roles WHERE rolname NOT IN ('postgres') AND oid > 16383"):
        await conn.execute(sql.SQL("DROP ROLE {}").format(sql.Identifier(name)))


def on_tables(*tables: str, privileges: tuple[str, ...] = ("SELECT",)) -> list[dict[str, Any]]:
    where = {"role": "analyst", "database": "shop", "schema": "data"}
    return [{**where, "tables": list(tables), "privileges": list(privileges)}]


async def test_all_tables_includes_future_tables(cluster: Cluster) -> None:
    assert await cluster.want(grants=on_tables("*", privileges=("INSERT", "SELECT"))) == [
        "grant USAGE on schema data of database/shop to role/analyst",
        "grant USAGE on all sequences of schema data in database/shop to role/analyst",
        "grant INSERT, SELECT on all tables of schema data in database/shop to role/analyst",
    ]
    await cluster.run("CREATE TABLE data.later (id serial)", role="owner")
    await cluster.run("INSERT INTO data.later DEFAULT VALUES", "INSERT INTO data.orders DEFAULT VALUES", role="analyst")
    assert await cluster.run("SELECT * FROM data.later", role="analyst") == [(1,)]
    assert not await cluster.may("analyst", "DELETE", "data.later")


async def test_all_tables_includes_the_first_table_of_the_owner_in_public(cluster: Cluster) -> None:
    await cluster.want(grants=[{**grant, "schema": "public"} for grant in on_tables("*")])
    await cluster.run("CREATE TABLE public.first (id int)", role="owner")
    assert await cluster.may("analyst", "SELECT", "public.first")


async def test_a_revoked_privilege_is_granted_again(cluster: Cluster) -> None:
    await cluster.want(grants=on_tables("*"))
    await cluster.run("REVOKE SELECT ON data.orders FROM analyst")
    assert await cluster.want(grants=on_tables("*")) == [
        "grant SELECT on all tables of schema data in database/shop to role/analyst"
    ]
    await cluster.run("ALTER DEFAULT PRIVILEGES FOR ROLE owner IN SCHEMA data REVOKE SELECT ON TABLES FROM analyst")
    assert len(await cluster.want(grants=on_tables("*"))) == 1
    assert await cluster.want(grants=on_tables("*")) == []


async def test_only_privileges_that_leave_the_list_are_revoked(cluster: Cluster) -> None:
    await cluster.run("GRANT UPDATE ON data.orders TO analyst", "GRANT SELECT ON data.items TO app")
    await cluster.want(grants=on_tables("*", privileges=("DELETE", "SELECT")))
    assert await cluster.want(grants=on_tables("orders")) == [
        "revoke DELETE on all tables of schema data in database/shop from role/analyst",
        "revoke SELECT on all tables of schema data in database/shop from role/analyst, except on orders",
    ]
    assert [await cluster.may("analyst", "SELECT", f"data.{table}") for table in ("orders", "items")] == [True, False]
    assert len(await cluster.want()) == 2
    assert cluster.record == ""
    await cluster.run("CREATE TABLE data.later ()", role="owner")
    for table in ("orders", "items", "later"):
        assert not await cluster.may("analyst", "SELECT", f"data.{table}")
    assert await cluster.may("analyst", "UPDATE", "data.orders")
    assert await cluster.may("app", "SELECT", "data.items")


async def test_privileges_on_a_database_and_a_schema(cluster: Cluster) -> None:
    grants = [
        {"role": "analyst", "database": "shop", "privileges": ["CREATE"]},
        {"role": "analyst", "database": "shop", "schema": "data", "privileges": ["CREATE", "USAGE"]},
    ]
    assert await cluster.want(grants=grants) == [
        "grant CREATE on database/shop to role/analyst",
        "grant CREATE, USAGE on schema data of database/shop to role/analyst",
    ]
    await cluster.run("CREATE SCHEMA mine", "CREATE TABLE data.mine ()", role="analyst")


async def test_missing_objects_are_named(cluster: Cluster) -> None:
    grants = [*on_tables("nothing"), {**on_tables("orders")[0], "role": "missing"}]
    assert await cluster.want(grants=grants) == [
        "grant USAGE on schema data of database/shop to role/analyst",
        "SELECT on data.nothing in database/shop for role/analyst is held back: it does not exist",
        "USAGE on data in database/shop for role/missing is held back: role missing does not exist",
        "SELECT on data.orders in database/shop for role/missing is held back: role missing does not exist",
    ]


# --- removal

USERS = {"users": {"owner": [], "app": []}, "databases": {"shop": "owner"}}


async def test_with_keep_everything_stays(cluster: Cluster) -> None:
    await cluster.want(**USERS)
    assert await cluster.want(removal={"roles": "keep"}) == []
    assert cluster.record == ""


async def test_a_disabled_role_cannot_log_in(cluster: Cluster) -> None:
    await cluster.want(**USERS)
    assert await cluster.want(databases={"shop": "owner"}) == ["alter role/app: NOLOGIN"]
    # The analyst was never in a manifest, and the owner still is.
    logins = await cluster.run("SELECT rolname::text FROM pg_roles WHERE rolcanlogin AND oid > 16383 ORDER BY 1")
    assert logins == [("analyst",), ("owner",)]


async def test_a_dropped_role_leaves_its_tables_to_the_owner_of_the_database(cluster: Cluster) -> None:
    await cluster.want(**USERS, removal={"roles": "drop"})
    await cluster.run("GRANT CREATE, USAGE ON SCHEMA data TO app", "GRANT SELECT ON data.orders TO app")
    await cluster.run("CREATE TABLE data.of_app AS SELECT 7 AS number", role="app")
    await cluster.run("ALTER DEFAULT PRIVILEGES FOR ROLE app GRANT SELECT ON TABLES TO analyst")
    users = {"users": {"owner": []}, "databases": {"shop": "owner"}}
    assert await cluster.want(**users, removal={"roles": "drop"}) == [
        "alter role/app: NOLOGIN",
        "reassign objects of role/app in database/shop to role/owner",
        "revoke all privileges of role/app in database/shop",
        "drop role/app",
    ]
    assert await cluster.run("SELECT number FROM data.of_app", role="owner") == [(7,)]


async def test_a_role_that_owns_a_database_is_kept_and_named(cluster: Cluster) -> None:
    await cluster.want(**USERS, removal={"roles": "drop"})
    assert await cluster.want(users={"app": []}, removal={"roles": "drop"}) == [
        "alter role/owner: NOLOGIN",
        "drop role/owner is held back: it owns database shop; name another owner in spec.databases",
    ]


async def test_nothing_is_reassigned_to_a_superuser(cluster: Cluster) -> None:
    """A function of the role would run with the rights of one."""
    await cluster.want(**USERS, removal={"roles": "drop"})
    await cluster.run("GRANT CREATE ON SCHEMA data TO app", "GRANT USAGE ON SCHEMA data TO app")
    await cluster.run("CREATE TABLE data.of_app ()", role="app")
    await cluster.run("ALTER DATABASE shop OWNER TO postgres")
    told = await cluster.want(databases={"shop": "owner"}, users={"owner": []}, removal={"roles": "drop"})
    assert "is a superuser; run REASSIGN OWNED" in told[-1]


async def test_dropping_privileges_drops_no_table(cluster: Cluster) -> None:
    """The role created a table after the plan was made."""
    await cluster.run("GRANT CREATE, USAGE ON SCHEMA data TO app")
    await cluster.run("CREATE TABLE data.of_app ()", role="app")
    async with connect(cluster.server.address("shop"), writable=True) as inside:
        (failure,) = await run_sql_steps(inside, [DropPrivileges(reason="", role="app", database="shop")])
    assert isinstance(failure, Failure)
    assert "the role now owns objects" in str(failure)
    assert await cluster.run("SELECT to_regclass('data.of_app')::text") == [("data.of_app",)]


async def test_a_database_is_closed_and_opened_again(cluster: Cluster) -> None:
    removal = {"databases": "disable"}
    await cluster.want(**USERS)
    assert await cluster.want(users=USERS["users"], removal=removal) == [
        "disallow connections to database/shop; its data is kept"
    ]
    assert await cluster.want(users=USERS["users"], removal=removal) == []
    assert await cluster.want(**USERS, removal=removal) == ["allow connections to database/shop again"]


async def test_data_is_dropped_only_with_the_second_confirmation(cluster: Cluster) -> None:
    await cluster.conn.execute("CREATE DATABASE archive")
    await cluster.want(**USERS, removal={"databases": "drop"})
    assert await cluster.want(users=USERS["users"], removal={"databases": "drop"}) == [
        "drop database/shop is held back: its data is kept until spec.removal.destroyDataOf names it"
    ]
    # A user created the archive. No manifest ever named it.
    both = {"databases": "drop", "destroyDataOf": ["shop", "archive"]}
    assert await cluster.want(users=USERS["users"], removal=both) == ["drop database/shop with all its data"]
    assert (await read_catalogs(cluster.conn, [])).databases.keys() >= {"archive", "postgres"}
