"""The role of a user who leaves a team and returns, on real servers."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest

from pgherd.act.sql import run_sql_step
from pgherd.desired.databases.teams import LEFT, TEAM
from pgherd.facts.catalogs import RoleFacts
from pgherd.plan.databases.sql_steps import RestoreLogin, RetireLogin, SetRoleSetting
from pgherd.postgres.catalogs import read_catalogs
from pgherd.postgres.connection import Connection

LEFT_AT = "2026-03-02T12:00:00Z"


@pytest.fixture
async def ann(conn: Connection) -> AsyncIterator[Connection]:
    await conn.execute("CREATE ROLE ann LOGIN")
    await conn.execute("CREATE TABLE public.hers ()")
    await conn.execute("ALTER TABLE public.hers OWNER TO ann")
    await run_sql_step(conn, SetRoleSetting(reason="", role="ann", setting=TEAM, value="acid"))
    yield conn
    await conn.execute("DROP TABLE public.hers")
    for role in ("ann", "ann_deleted"):
        await conn.execute(f"DROP ROLE IF EXISTS {role}")  # type: ignore[call-overload]


async def roles(conn: Connection) -> dict[str, RoleFacts]:
    """The marked ones are found without being asked for."""
    return dict((await read_catalogs(conn, [])).roles)


async def test_a_user_leaves_and_returns(ann: Connection) -> None:
    assert (await roles(ann))["ann"].settings == {TEAM: "acid"}
    await run_sql_step(ann, RetireLogin(reason="", role="ann", name="ann_deleted", left_at=LEFT_AT))
    (retired,) = (await roles(ann)).values()
    assert (retired.name, retired.flags) == ("ann_deleted", {"INHERIT"})
    assert retired.settings == {TEAM: "acid", LEFT: LEFT_AT}
    await run_sql_step(ann, RestoreLogin(reason="", role="ann", present="ann_deleted"))
    (restored,) = (await roles(ann)).values()
    assert (restored.name, restored.flags, restored.settings) == ("ann", {"INHERIT", "LOGIN"}, {TEAM: "acid"})


async def test_a_name_that_is_taken_stays(ann: Connection) -> None:
    await run_sql_step(ann, RetireLogin(reason="", role="ann", name="ann", left_at=LEFT_AT))
    assert (await roles(ann))["ann"].flags == {"INHERIT"}
