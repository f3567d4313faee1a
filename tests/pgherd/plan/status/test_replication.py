"""What the members' reports on their replication become: a condition, an age, a lag and a choice of candidates."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

import pytest

from pgherd.client.views.members import describe_data
from pgherd.facts.members import PatroniCluster
from pgherd.facts.reports.replication_reports import shown_lag
from pgherd.patroni.answers import cluster_view
from pgherd.plan.leadership.candidates import Candidate, choose_candidate
from pgherd.plan.plan import Plan
from pgherd.plan.status.derive import StatusFacts, derive_status
from pgherd.server.cluster_readings import Reading
from pgjobs.replication import Cause
from tests.pgherd.plan.worlds import (
    KEY,
    LEADER,
    NOW,
    REPLICA,
    STANDBY_LEADER,
    SYNC,
    One,
    make_cluster,
    member_of,
)

NOON = int(NOW.timestamp())
STANDBY = {"standby": {"standby_host": "acid-source"}}


def reporting(one: One, mode: str = "stream", **report: Any) -> One:
    return one.but(tags={"replication": {"mode": mode, **report}})


def failing(one: One, cause: str, stage: str = "receive") -> One:
    return reporting(one, fault={"stage": stage, "cause": cause, "since": NOON - 890}, completeUntil=NOON - 900)


PRIMARY = reporting(LEADER, "primary")
CUT_OFF = STANDBY_LEADER.but(state="in archive recovery")


def told(members: Sequence[One], **spec: Any) -> str:
    previous = {"PostgresClusterStatus": "Running"}
    cluster = make_cluster(members, spec=spec)
    facts = StatusFacts(cluster.observed, Plan(KEY), len(members), previous=previous, context=cluster.context)
    conditions = {one["type"]: one for one in derive_status(facts, NOW.isoformat())["conditions"]}
    assert not {"Reconciling", "Stalled"} & conditions.keys(), "a warning must not fail helm --wait"
    return "{status} {reason}: {message}".format(**conditions["Replicating"]) if "Replicating" in conditions else ""


def test_a_primary_says_that_its_previous_standby_writes_too() -> None:
    said = told([reporting(LEADER, "primary", secondWriter="acid-far")])
    assert said.startswith("False TwoWriters: this cluster and acid-far both accept writes")
    assert "save its rows" in said


def test_a_standby_says_since_when_and_why_it_gets_no_wal() -> None:
    leader = failing(CUT_OFF, Cause.UNREACHABLE)
    assert told([leader], **STANDBY) == (
        "False NotReceiving: since 2026-03-02T11:45:10Z, acid-demo-0 does not receive current WAL: it cannot connect "
        "to its source. It may lack commits after 2026-03-02T11:45:00Z. "
        "To fix: start the source, or correct spec.standby"
    )
    assert describe_data(member_of(0, leader), NOON).startswith("15 min old, from 2026-03-02T11:45:00Z; ")


@pytest.mark.parametrize(
    ("members", "expected"),
    [
        ([LEADER], ""),
        ([PRIMARY, reporting(REPLICA)], "True AsWanted"),
        ([PRIMARY, reporting(REPLICA, "checking")], "True AsWanted"),
        ([PRIMARY, reporting(REPLICA.but(state="running"))], "Unknown Unknown"),
        ([PRIMARY, failing(REPLICA, "of a later release", "replay")], "False NotReplaying"),
        ([PRIMARY, failing(REPLICA, "no marker", "delay")], "False NotDelayed"),
        ([failing(LEADER, Cause.UNREACHABLE), reporting(REPLICA)], "True AsWanted"),  # from before its promotion
        ([PRIMARY, REPLICA.but(tags={"replication": "a user's tag"})], "Unknown NotChecked"),
        ([PRIMARY, REPLICA.but(state="running")], "False NotReceiving"),
        ([reporting(CUT_OFF, "archive")], "True AsWanted"),
        ([STANDBY_LEADER], "Unknown NotChecked"),
        ([CUT_OFF], "False NotReceiving"),
    ],
)
def test_the_condition_is_true_only_with_evidence(members: list[One], expected: str) -> None:
    spec = STANDBY if members[0].role == "standby_leader" else {}
    assert told(members, **spec).partition(":")[0] == expected


def test_synchronous_mode_must_be_in_force() -> None:
    patroni = {"synchronous_mode": True}
    assert told([PRIMARY, reporting(SYNC)], patroni=patroni).startswith("True")
    assert "0 of 1 replicas are synchronous" in told([PRIMARY, reporting(REPLICA)], patroni=patroni)


def test_the_metric_is_zero_only_for_a_standby_that_keeps_up() -> None:
    def age(leader: One, ready: str = "True") -> Any:
        status = {"conditions": [{"type": "Ready", "status": ready}]}
        patroni = PatroniCluster((member_of(0, leader),))
        return Reading(KEY, 1, status, 1, 1, 1, patroni, is_standby=True).standby_data_age

    assert age(reporting(STANDBY_LEADER)) == 0
    assert age(reporting(CUT_OFF, fault={"stage": "receive", "cause": "slot", "since": 1}, completeUntil=1)) > 900
    assert all(map(math.isnan, (age(STANDBY_LEADER), age(reporting(CUT_OFF)), age(reporting(STANDBY_LEADER), "False"))))


def test_an_unknown_lag_is_not_zero() -> None:
    def lags(*members: tuple[str, int]) -> list[int | None]:
        entries = [{"role": role, "timeline": timeline, "state": "running", "lag": 0} for role, timeline in members]
        return list(map(shown_lag, cluster_view({"members": entries}).members))

    assert lags(("leader", 2), ("replica", 2), ("replica", 1)) == [0, 0, None]
    assert lags(("standby_leader", 1), ("replica", 1)) == [None, 0]
    assert lags(("replica", 1)) == [None]
    assert shown_lag(member_of(1, failing(REPLICA, Cause.PAUSED, "replay"))) is None


def test_a_replica_with_a_fault_is_the_last_candidate() -> None:
    def chosen(*replicas: One) -> object:
        members = tuple(member_of(*one) for one in enumerate((PRIMARY, *replicas)))
        return choose_candidate(PatroniCluster(members, dynamic={}))

    paused, suspended = (failing(REPLICA, cause, "replay") for cause in (Cause.PAUSED, Cause.SUSPENDED))
    assert chosen(paused, REPLICA.but(lag=8)) == Candidate("acid-demo-2", "acid-demo-0", 8)
    assert "acid-demo-1: it does not replay current WAL" in str(chosen(suspended))
