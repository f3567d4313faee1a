"""Switchover candidates, and the obstacles to other members."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest

from pgherd.facts.members import Member, MemberRole, PatroniCluster
from pgherd.facts.unknown import Unknown
from pgherd.plan.leadership.candidates import Candidate, NoCandidate, choose_candidate

LEADER = Member(name="db-0", role=MemberRole.LEADER, state="running", timeline=3, lag=0)
REPLICA = Member(name="db-1", role=MemberRole.REPLICA, state="streaming", timeline=3, lag=0)
SYNC = replace(REPLICA, name="db-2", role=MemberRole.SYNC_STANDBY)
LIMIT = 1000
DYNAMIC = {"maximum_lag_on_failover": LIMIT}


def chosen(*others: Member, dynamic: Mapping[str, Any] | Unknown = DYNAMIC, avoid: Mapping[str, str] = {}) -> str:
    found = choose_candidate(PatroniCluster(members=(LEADER, *others), dynamic=dynamic), avoid)
    if isinstance(found, Candidate):
        assert found.leader == "db-0"
        return found.name
    return str(found)


@pytest.mark.parametrize(
    ("change", "why"),
    [
        ({"state": "starting"}, "its state is starting"),
        ({"state": ""}, "its state is unknown"),
        ({"timeline": 2}, "its timeline is 2, the leader's is 3"),
        ({"timeline": Unknown("not told")}, "its timeline is unknown (not told)"),
        ({"lag": LIMIT + 1}, "it lags by more than maximum_lag_on_failover (1000 bytes)"),
        ({"lag": Unknown("not told")}, "its lag is unknown"),
        ({"tags": {"nofailover": True}}, "its tags forbid it"),
        ({"tags": {"failover_priority": 0}}, "its tags forbid it"),
        ({"role": MemberRole.OTHER}, "its role is other"),
    ],
    ids=str,
)
def test_ineligible_members(change: dict[str, Any], why: str) -> None:
    found = choose_candidate(PatroniCluster(members=(LEADER, replace(REPLICA, **change)), dynamic=DYNAMIC))
    assert isinstance(found, NoCandidate)
    assert found.obstacles["db-1"].startswith(why)
    # Without that fault the member is chosen. Next to a good candidate, the fault does not matter.
    assert chosen(REPLICA) == "db-1"
    assert chosen(replace(REPLICA, **change), replace(REPLICA, name="db-5")) == "db-5"


def test_lag_at_the_limit_is_allowed() -> None:
    assert chosen(replace(REPLICA, lag=LIMIT)) == "db-1"


def test_smallest_lag_then_lowest_ordinal_as_a_number() -> None:
    two, ten = replace(REPLICA, name="db-2"), replace(REPLICA, name="db-10")
    assert chosen(ten, two) == "db-2"
    assert chosen(ten, replace(two, lag=1)) == "db-10"


def test_a_departing_member_is_not_chosen() -> None:
    assert chosen(REPLICA, SYNC, avoid={"db-2": "is unhealthy"}) == "db-1"
    assert "db-1: is about to go away" in chosen(REPLICA, avoid={"db-1": "is about to go away"})


@pytest.mark.parametrize("mode", [True, "on", "quorum"])
def test_synchronous_mode_allows_only_synchronous_standbys(mode: bool | str) -> None:
    dynamic = {**DYNAMIC, "synchronous_mode": mode}
    assert "not a synchronous standby" in chosen(REPLICA, dynamic=dynamic)
    assert chosen(REPLICA, replace(SYNC, role=MemberRole.QUORUM_STANDBY), dynamic=dynamic) == "db-2"


@pytest.mark.parametrize("mode", [False, None, "off"])
def test_without_synchronous_mode(mode: bool | str | None) -> None:
    assert chosen(REPLICA, dynamic={**DYNAMIC, "synchronous_mode": mode}) == "db-1"


def test_with_incomplete_observations_only_a_synchronous_standby_is_safe() -> None:
    assert "whether the cluster is synchronous is unknown" in chosen(REPLICA, dynamic=Unknown("timed out"))
    assert chosen(REPLICA, SYNC, dynamic=Unknown("timed out")) == "db-2"


def test_no_leader_no_switchover() -> None:
    found = choose_candidate(PatroniCluster(members=(REPLICA,), dynamic=DYNAMIC))
    assert found == NoCandidate("the cluster has no leader", {})


def test_a_standby_cluster_switches_over_too() -> None:
    leader = replace(LEADER, role=MemberRole.STANDBY_LEADER, state="in archive recovery")
    view = PatroniCluster(members=(leader, replace(REPLICA, state="in archive recovery")), dynamic=DYNAMIC)
    assert choose_candidate(view) == Candidate("db-1", "db-0", 0)
