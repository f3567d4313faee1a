"""The role of a user who leaves a team and returns, on real servers."""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import replace

import pytest

from pgherd.act.sql import run_sql_step, run_sql_steps
from pgherd.desired.databases.teams import LEFT, TEAM
from pgherd.facts.databases.catalogs import RoleFacts
from pgherd.facts.objects.logins import PendingLogin
from pgherd.facts.objects.teams import AdditionalTeams, Teams
from pgherd.facts.secret import Secret
from pgherd.plan.databases.departed_users import plan_departed_users
from pgherd.plan.databases.personal_logins import plan_personal_logins
from pgherd.plan.databases.sql_steps import GiveLogin, RestoreLogin, RetireLogin, SetRoleSetting
from pgherd.postgres.catalogs import read_catalogs
from pgherd.postgres.connection import Connection
from tests.pgherd.plan.worlds import LEADER, make_cluster

pytestmark = pytest.mark.system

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


@pytest.mark.parametrize("is_seen", [True, False], ids=["taken before the plan", "taken after the plan"])
async def test_the_login_ends_although_another_role_has_the_new_name(ann: Connection, is_seen: bool) -> None:
    if is_seen:
        await ann.execute("CREATE ROLE ann_deleted NOLOGIN")
    cluster = make_cluster([LEADER], options={"enable_postgres_team_crd": True, "enable_team_member_deprecation": True})
    observed = replace(cluster.observed, catalogs=await read_catalogs(ann, cluster.roles.names))
    context = replace(cluster.context, teams=Teams(AdditionalTeams(members={"acid": ("bob",)})))
    (step,) = plan_departed_users(replace(cluster, observed=observed, context=context))
    assert isinstance(step, RetireLogin)
    assert step.name == ("ann" if is_seen else "ann_deleted")
    if not is_seen:
        await ann.execute("CREATE ROLE ann_deleted NOLOGIN")
    await run_sql_steps(ann, [step])
    assert (await roles(ann))["ann"].flags == {"INHERIT"}


async def test_a_personal_login_loses_the_rights_of_the_team_although_no_other_role_has_them(conn: Connection) -> None:
    await conn.execute('CREATE ROLE stewards; CREATE ROLE "login:ann" LOGIN IN ROLE stewards')
    try:
        cluster = make_cluster([LEADER], options={"team_admin_role": "stewards", "enable_admin_role_for_users": False})
        verifier = Secret(f"SCRAM-SHA-256$4096:{'A' * 22}==${'A' * 43}=:{'B' * 43}=")
        request = PendingLogin("r1", "7", "ann", verifier, cluster.now.isoformat(), allowed=True, edits=False)
        catalogs = await read_catalogs(conn, {*cluster.roles.names, "login:ann"})
        observed = replace(cluster.observed, catalogs=catalogs, logins=(request,))
        (step,) = plan_personal_logins(replace(cluster, observed=observed))
        assert isinstance(step, GiveLogin)
        await run_sql_step(conn, step)
        assert not (await read_catalogs(conn, ["login:ann"])).roles["login:ann"].is_member_of("stewards")
    finally:
        await conn.execute('DROP ROLE "login:ann", stewards')
