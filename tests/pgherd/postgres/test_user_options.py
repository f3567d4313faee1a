"""Memberships and settings of ``spec.userOptions`` on real servers."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pgherd.act.sql import run_sql_steps
from pgherd.desired.databases.roles import desired_roles
from pgherd.facts.databases.declared import Declared
from pgherd.plan.comparison.role_options import options_to_record
from pgherd.plan.databases.roles import option_removal, role_changes
from pgherd.plan.plan import Blocked
from pgherd.postgres.catalogs import read_catalogs
from pgherd.postgres.connection import fetch
from tests.pgherd.plan.demo_context import context

GROUPS = "SELECT roleid::regrole::text, admin_option FROM pg_auth_members WHERE member = 'maps'::regrole"
SETTINGS = "SELECT unnest(rolconfig) FROM pg_roles WHERE rolname = 'maps' ORDER BY 1"


@pytest.fixture
async def declare(conn):
    """Return a function that reconciles the options of the role ``maps``, and returns what is held back."""
    record = Declared()

    async def reconcile(**options):
        nonlocal record
        ctx = context({"users": {"maps": ["nologin"]}, "databases": {}, "userOptions": {"maps": options}})
        roles = desired_roles(ctx)
        roles = replace(roles, roles={"maps": replace(roles.roles["maps"], admin="")})
        for _ in range(2):
            ctx = replace(ctx, declared=record)
            catalogs = await read_catalogs(conn, roles.names)
            items = [*role_changes(roles, catalogs), *option_removal(ctx, catalogs)]
            steps = [item for item in items if not isinstance(item, Blocked)]
            record = Declared(options=options_to_record(ctx, catalogs))
            assert await run_sql_steps(conn, steps) == ()
        assert not steps
        return [item.because for item in items]

    await conn.execute("CREATE ROLE maps; CREATE ROLE steward; CREATE ROLE readers ADMIN steward")
    yield reconcile
    await conn.execute("DROP ROLE maps, readers, steward")


async def test_only_declared_memberships_are_revoked(conn, declare):
    await conn.execute("GRANT pg_signal_backend TO maps; SET ROLE steward; GRANT readers TO maps; RESET ROLE")
    manual = ("pg_signal_backend", False)
    await declare(memberOf=["pg_monitor"], adminOf=["readers"])
    assert set(await fetch(conn, GROUPS)) >= {manual, ("pg_monitor", False), ("readers", True)}
    await declare(memberOf=["readers"])
    assert set(await fetch(conn, GROUPS)) == {manual, ("readers", False)}
    await declare()
    await conn.execute("GRANT pg_monitor TO maps")
    await declare()
    assert set(await fetch(conn, GROUPS)) == {manual, ("pg_monitor", False)}


async def test_only_declared_settings_are_reset(conn, declare):
    await conn.execute("ALTER ROLE maps SET work_mem = '9MB'")
    await declare(settings={"timezone": "UTC", "search_path": "maps, public", "App.Name": "it's"})
    assert {("TimeZone=UTC",), ("search_path=maps, public",), ("app.name=it's",)} < set(await fetch(conn, SETTINGS))
    await declare()
    assert await fetch(conn, SETTINGS) == [("work_mem=9MB",)]


async def test_a_cycle_revokes_no_manual_membership(conn, declare):
    await conn.execute("GRANT maps TO readers")
    assert await declare(memberOf=["readers"]) == ["role readers is a member of maps, so that is a cycle"]
