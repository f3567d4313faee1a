"""Each change of a role or database that pgherd keeps is named, and the printed statement undoes it."""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta

import pytest

from pgherd.plan.databases.differences import catalog_differences, risks
from pgherd.postgres.catalogs import read_catalogs
from pgherd.postgres.connection import Connection
from pgjobs.values import format_time
from tests.pgherd.plan.worlds import LEADER, make_cluster

SPEC = {
    "users": {"steward": ["createdb"], "till-1": []},
    "patroni": {"synchronous_mode": True},
    "databases": {"tulips": "steward"},
    "postgresql": {"version": "18", "parameters": {"TimeZone": "UTC"}},
}
CHANGES = {
    "ALTER ROLE steward VALID UNTIL '2020-01-01'": "role steward cannot log in with its Secret: the password has",
    'ALTER ROLE "till-1" CONNECTION LIMIT 0': "role till-1 cannot log in with its Secret: its connection limit",
    "GRANT postgres TO steward": "role steward can gain a superuser's rights",
    "GRANT pg_execute_server_program TO steward": "role steward can gain a superuser's rights",
    "ALTER DATABASE tulips ALLOW_CONNECTIONS false": "database tulips accepts no connections.",
    "ALTER DATABASE tulips CONNECTION LIMIT 0": "database tulips accepts no connections: its connection limit",
    "REVOKE CONNECT ON DATABASE tulips FROM PUBLIC": "role till-1 may not connect to database tulips",
    "ALTER DATABASE tulips SET default_transaction_read_only = true": "database tulips is read-only by default",
    "ALTER ROLE steward SET default_transaction_read_only = on": "role steward is read-only by default",
    "ALTER DATABASE tulips SET timezone = 'UTC+3'": "database tulips overrides spec.postgresql.parameters.timezone",
    "ALTER ROLE steward IN DATABASE tulips SET timezone = 'UTC+3'": "role steward in database tulips overrides",
    "ALTER DATABASE tulips SET synchronous_commit = local": "database tulips commits without the standby",
    "ALTER ROLE ALL SET timezone = 'UTC+3'": "every role overrides",
    "UPDATE pg_database SET datconnlimit = -2 WHERE datname = 'tulips'": "database tulips accepts no connections: it ",
}
HARMLESS = """
ALTER ROLE steward CONNECTION LIMIT 20 VALID UNTIL '2999-01-01'; GRANT pg_monitor TO steward;
ALTER ROLE steward SET work_mem = '1GB'; ALTER ROLE "till-1" SET default_transaction_read_only = on
"""


@pytest.fixture
async def tulips(conn: Connection) -> AsyncIterator[Connection]:
    await conn.execute('CREATE ROLE steward LOGIN CREATEDB; CREATE ROLE "till-1" LOGIN')
    await conn.execute("CREATE DATABASE tulips OWNER steward")
    yield conn
    await conn.execute("DROP DATABASE IF EXISTS tulips")
    await conn.execute('DROP ROLE steward, "till-1"')


async def test_differences_are_named_with_their_cure(tulips: Connection) -> None:
    context = make_cluster([LEADER], spec=SPEC).context

    async def after(statement: str) -> list[str]:
        await tulips.execute(statement.encode())
        return list(catalog_differences(context, await read_catalogs(tulips, ["postgres", *SPEC["users"]])))

    assert await after(HARMLESS) == []
    for statement, beginning in CHANGES.items():
        (said,) = await after(statement)
        assert said.startswith(beginning)
        assert await after(said.rpartition(": ")[2].partition(",")[0]) == []
    assert await after("ALTER ROLE steward SUPERUSER NOINHERIT") == [
        "role steward has NOINHERIT, SUPERUSER, which the manifest does not give it. "
        "To fix: add inherit, nosuperuser to spec.users.steward"
    ]


async def test_a_further_superuser_and_a_password_that_expires_soon_are_named(tulips: Connection) -> None:
    context = make_cluster([LEADER], spec={**SPEC, "users": {"steward": ["superuser"], "till-1": []}}).context

    async def after(statement: str) -> list[str]:
        await tulips.execute(statement.encode())
        catalogs = await read_catalogs(tulips, ["postgres", *SPEC["users"]])
        return list(risks(context, catalogs, datetime.now(UTC)))

    in_days = {days: format_time(datetime.now(UTC) + timedelta(days=days)) for days in (6, 8)}
    assert await after(f"ALTER ROLE steward SUPERUSER VALID UNTIL '{in_days[8]}'") == []
    changes = {
        'CREATE ROLE "a contractor" LOGIN SUPERUSER': "role a contractor is a superuser, but the manifest does not",
        f"ALTER ROLE steward VALID UNTIL '{in_days[6]}'": f"the password of role steward expires at {in_days[6]}.",
    }
    try:
        for statement, beginning in changes.items():
            (said,) = await after(statement)
            assert said.startswith(beginning)
            assert await after(said.rpartition(": ")[2]) == []
    finally:
        await tulips.execute('DROP ROLE IF EXISTS "a contractor"')
