"""Team members: creating their roles and removing their logins. It is 2 March 2026, noon."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from pgherd.desired.databases.removal import left
from pgherd.desired.databases.teams import Member, members_of, teams_of
from pgherd.facts.databases.catalogs import Catalogs, Membership, RoleFacts
from pgherd.facts.databases.declared import Declared
from pgherd.facts.objects.metadata import Metadata
from pgherd.facts.objects.teams import AdditionalTeams, PostgresTeam, PostgresTeamSpec, Teams
from pgherd.forecast.databases import bootstrapped
from pgherd.forecast.forecast import until_settled
from pgherd.forecast.world import World
from pgherd.plan.planner import plan_cluster
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.plan.worlds import LEADER, NOW, REPLICA, lines, make_cluster

CRD = {"enable_postgres_team_crd": True}
LEAVING = {**CRD, "enable_team_member_deprecation": True}


def team(name: str, **spec: Mapping[str, tuple[str, ...]]) -> PostgresTeam:
    return PostgresTeam(metadata=Metadata(name=name), spec=PostgresTeamSpec(**spec))  # type: ignore[arg-type]


def test_team_objects_are_merged_and_cycles_terminate() -> None:
    additional = AdditionalTeams.of(
        [
            team("b", additional_teams={"acid": ("ops", "web"), "web": ("acid", "far")}),
            team("a", additional_teams={"acid": ("web",), "far": ("web",)}),
            team("c", additional_superuser_teams={"acid": ("root",), "root": ("web",)}),
        ]
    )
    assert teams_of(configuration(**CRD), "acid", additional) == {
        "web": False,
        "ops": False,
        "far": False,
        "acid": False,
    }
    superusers = configuration(
        **CRD, enable_postgres_team_crd_superusers=True, postgres_superuser_teams=["dba", "acid"]
    )
    assert teams_of(superusers, "acid", additional) == {
        "root": True,
        "web": True,
        "dba": True,
        "acid": True,
        "ops": False,
        "far": False,
    }
    assert teams_of(configuration(enable_team_superuser=True), "acid", additional) == {"acid": True}


def test_a_person_counts_once_and_as_superuser_first() -> None:
    teams = Teams(AdditionalTeams(members={"acid": ("ann", "bob"), "dba": ("bob",)}), {"acid": ("cid", "ann")})
    config = configuration(**CRD, postgres_superuser_teams=["dba"])
    assert list(members_of(config, "acid", teams)) == [
        Member("bob", "dba", superuser=True),
        Member("ann", "acid"),
        Member("cid", "acid"),
    ]


def running(*members: str, doubts: tuple[str, ...] = (), **options: Any) -> World:
    cluster = make_cluster([LEADER, REPLICA], options=options or LEAVING)
    world = World(cluster.observed, cluster.postgresql, cluster.config, NOW)
    world.observed = replace(world.observed, catalogs=bootstrapped(world))
    joined(world, *members, doubts=doubts)
    until_settled(world)
    return world


def joined(world: World, *members: str, doubts: tuple[str, ...] = ()) -> None:
    """Return the membership as the Teams API reports it."""
    teams = Teams(members={"acid": members}, doubts=doubts, asks_api=True)
    world.observed = replace(world.observed, teams=teams)


def happens(world: World) -> list[str]:
    return [step.step.describe() for step in until_settled(world).steps]


def held(world: World) -> list[str]:
    return lines(plan_cluster(world.cluster), "departed users")


def test_a_new_member_gets_a_role_without_a_password() -> None:
    world = running(**CRD)
    joined(world, "ann", "admin", "postgres", "x" * 64)
    assert happens(world) == [
        "create role/ann LOGIN without password",
        "make role/ann member of role/zalandos",
        "make role/ann member of role/admin",
        "set log_statement of role/ann to all",
        "set pgherd.team of role/ann to acid",
    ]
    assert not [name for name in world.observed.secrets if "ann" in name]


def test_superusers_need_no_admin_role() -> None:
    world = running("ann", **CRD, enable_team_superuser=True)
    assert isinstance(world.observed.catalogs, Catalogs)
    ann = world.observed.catalogs.roles["ann"]
    assert ann.flags == {"SUPERUSER", "LOGIN", "INHERIT"}
    assert ann.member_of == (Membership("zalandos"),)


def test_a_user_who_leaves_loses_the_login_and_gets_it_back() -> None:
    world = running("ann", "bob", "cid")
    joined(world, "bob", "cid")
    assert happens(world) == ["disable the login of role/ann, and name it ann_deleted"]
    joined(world, "ann", "bob", "cid")
    assert happens(world) == ["restore the name and login of role/ann (now ann_deleted)"]


def test_without_the_option_the_role_keeps_its_name() -> None:
    world = running("ann", "bob", "cid", **CRD)
    joined(world, "bob", "cid")
    assert happens(world) == ["disable the login of role/ann"]
    joined(world, "ann", "bob", "cid")
    assert happens(world) == ["alter role/ann: LOGIN"]


def test_a_member_who_moves_to_an_ordinary_team_is_no_superuser_once_that_is_certain() -> None:
    world = running(**CRD, postgres_superuser_teams=["dba"])
    world.observed = replace(world.observed, teams=Teams(members={"dba": ("ann",)}, asks_api=True))
    happens(world)
    joined(world, "ann", doubts=("the Teams API does not answer for dba",))
    assert "alter role/ann: NOSUPERUSER" not in happens(world)
    joined(world, "ann")
    assert "alter role/ann: NOSUPERUSER" in happens(world)


@pytest.mark.parametrize("remaining", [(), ("ann",), ("bob", "cid")])
def test_unconfirmed_membership_keeps_every_login(remaining: tuple[str, ...]) -> None:
    world = running("ann", "bob", "cid")
    joined(world, *remaining, doubts=("the Teams API names no member of team acid",))
    assert happens(world) == []
    (line,) = held(world)
    assert line.endswith("is held back: the Teams API names no member of team acid")


def test_most_members_are_not_removed_at_once() -> None:
    world = running("ann", "bob", "cid")
    joined(world, "ann")
    assert happens(world) == []
    assert held(world) == [
        "disable the login of bob, cid is held back: 2 of 3 users would be locked out at once; if this is "
        "intended, run: ALTER ROLE … NOLOGIN"
    ]


def test_at_most_five_logins_are_disabled_per_hour() -> None:
    all_members = [f"m{number:02}" for number in range(20)]
    world = running(*all_members)
    joined(world, *all_members[7:])
    assert happens(world) == [
        f"disable the login of role/{name}, and name it {name}_deleted" for name in all_members[:5]
    ]
    assert held(world) == ["disable the login of m05, m06 is held back: at most 5 logins are disabled per hour"]
    for minutes, number in ((50, 0), (11, 2)):
        world.now += timedelta(minutes=minutes)
        assert len(plan_cluster(world.cluster).effects) == number


def edited(world: World, *members: str, **more: Any) -> None:
    """Return the membership as a ``PostgresTeam`` declares it, without a Teams API."""
    world.observed = replace(world.observed, teams=Teams(AdditionalTeams(members={"acid": members}), **more))


def test_a_user_removed_from_an_object_loses_the_login_at_once() -> None:
    """This holds for any number of users, and right after the operator starts."""
    all_members = [f"m{number:02}" for number in range(12)]
    world = running(*all_members)
    edited(world, *all_members[9:], unconfirmed="the operator has just started")
    assert happens(world) == [
        f"disable the login of role/{name}, and name it {name}_deleted" for name in all_members[:9]
    ]


def test_a_team_that_no_object_names_may_be_missing() -> None:
    world = running("ann", "bob", "cid")
    world.observed = replace(world.observed, teams=Teams(unconfirmed="the operator has just started"))
    assert held(world) == ["disable the login of ann, bob, cid is held back: the operator has just started"]


def test_roles_that_a_user_created_stay() -> None:
    world = running("ann")
    catalogs = world.observed.catalogs
    assert isinstance(catalogs, Catalogs)
    own = RoleFacts("theirs", frozenset({"LOGIN"}), member_of=(Membership("zalandos"),))
    world.observed = replace(world.observed, catalogs=replace(catalogs, roles={**catalogs.roles, "theirs": own}))
    assert happens(world) == []


def test_a_member_whose_name_leaves_the_manifest_is_not_removed() -> None:
    """``spec.removal`` is about roles that are no longer declared."""
    cluster = make_cluster([LEADER], spec={"removal": {"roles": "drop"}}, options=CRD)
    teams = Teams(AdditionalTeams(members={"acid": ("ann",)}))
    context = replace(cluster.context, teams=teams, declared=Declared(roles=frozenset({"ann", "bob"})))
    assert left(context).roles == {"bob"}
