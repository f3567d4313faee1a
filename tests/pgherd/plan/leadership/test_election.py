"""A cluster whose leader has lost its data gets the member with the newest data as its leader."""

from __future__ import annotations

import json
from dataclasses import asdict, replace

import pytest

from pgherd.plan.leadership.election import describe_election
from pgherd.plan.planner import plan_cluster
from pgjobs.keys import ELECTION_REPORT
from pgjobs.right_to_lead import Report
from pgjobs.writer import Position
from tests.pgherd.plan.claims import bound_claim, claim
from tests.pgherd.plan.statuses import conditions
from tests.pgherd.plan.worlds import (
    ABSENT,
    CRASHING,
    LEADER,
    REPLICA,
    STARTING,
    TERMINATING,
    One,
    effects,
    lines,
    make_cluster,
    observed,
    plan,
)

STATE = {
    "apiVersion": "v1",
    "kind": "ConfigMap",
    "metadata": {"name": "acid-demo-config", "annotations": {"initialize": "7"}},
}
CLAIMS = [bound_claim(ordinal) for ordinal in range(3)]
EMPTY = One(state="stopped", is_empty=True, report=Report("v"))
BEFORE_PATRONI = One(role="", annotations={ELECTION_REPORT: json.dumps(asdict(Report("v")))})
"""An empty member that waits for the version of the data. It is not ready."""
ASLEEP = {"annotations": {"pgherd.io/asleep": "true", "pgherd.io/led": "0"}}
WAIT = "wait (comparing the data of all members)"


def holding(lsn, *, is_proven=True, ancestors=()):
    position = Position(7, len(ancestors) + 1, lsn, ancestors)
    return One(state="running", report=Report("v", is_proven, position), tags={"unproven": not is_proven})


def election(*members, claims=CLAIMS, **around):
    return lines(plan(members, extra=[STATE, *claims], **around), "election")


def explanation(*members, claims=CLAIMS):
    return describe_election(observed(members, extra=[STATE, *claims]))


def replicas(made):
    (manifest,) = (step.manifest for step in made.effects if step.subject == "StatefulSet/acid-demo")
    return manifest["spec"]["replicas"]


def test_the_replica_with_all_commits_beats_the_restored_primary():
    assert election(holding(100, is_proven=False), EMPTY, holding(200)) == [
        "let acid-demo-2 lead (the data of acid-demo-0, acid-demo-1 was lost or replaced, "
        "and no volume has newer data than that of acid-demo-2)",
        WAIT,
    ]


def test_a_cluster_that_lost_all_volumes_is_led_from_the_archive():
    assert election(EMPTY, holding(100, is_proven=False), EMPTY)[0].startswith("let acid-demo-1 lead")


@pytest.mark.parametrize(
    "members",
    [(holding(100), holding(200), CRASHING), (LEADER, EMPTY.but(report=None), REPLICA)],
    ids=["all are proven", "there is a leader"],
)
def test_an_ordinary_failover_and_a_rebuild_are_left_to_patroni(members):
    assert election(*members) == []


def test_a_paused_cluster_gets_no_leader():
    assert election(EMPTY, holding(100), holding(100), paused=True) == [WAIT]


@pytest.mark.parametrize(
    ("third", "cause"),
    [
        (CRASHING, "container postgres: CrashLoopBackOff: back-off"),
        (One(state="running"), "it still replays WAL, or its image is too old to report"),
    ],
)
def test_a_member_that_has_not_reported_is_awaited_and_named(third, cause):
    members = (holding(100, is_proven=False), holding(200), third)
    assert election(*members) == [WAIT]
    assert conditions(*members, extra=[STATE, *CLAIMS])["Ready"].endswith(
        "the data of acid-demo-0 was lost or replaced, so the member with the newest data leads once all have "
        f"reported. Still missing: acid-demo-2 ({cause}). To fix: start the missing members, or give up any commits "
        "that only they have: pgherd failover acid-demo --to acid-demo-1"
    )


@pytest.mark.parametrize(
    ("first", "its_claim"),
    [
        (STARTING, claim("pgdata-acid-demo-0", "5Gi")),
        (TERMINATING, bound_claim(0, marked=True)),
        (BEFORE_PATRONI, bound_claim(0)),
        (One(role="", annotations={"pgherd.io/former-data": '{"awaits": "7"}'}), bound_claim(0)),
    ],
    ids=["unbound", "deleted", "empty", "other data"],
)
def test_a_member_without_patroni_can_count_as_empty(first, its_claim):
    assert election(first, holding(200), holding(100), claims=[its_claim, *CLAIMS[1:]])[0].startswith("let acid-demo-1")


def test_a_bound_volume_whose_pod_does_not_start_is_not_empty():
    assert election(STARTING, holding(200), EMPTY) == [WAIT]


def test_competing_timelines_wait_for_the_user():
    members = (EMPTY, holding(200, ancestors=((1, 50),)), holding(100, ancestors=((1, 60),)))
    assert election(*members) == [WAIT]
    assert explanation(*members).endswith("then run pgherd failover acid-demo --to MEMBER")


def test_a_member_that_was_scaled_away_returns_for_the_comparison():
    made = plan([holding(100, is_proven=False)], extra=[STATE, *CLAIMS[:2]])
    assert (effects(made, "election"), replicas(made)) == ([], 2)


def test_an_empty_member_0_does_not_wake_alone():
    around = {"spec": {"numberOfInstances": 3}, "live": 1, "extra": [STATE, bound_claim(0, **ASLEEP), *CLAIMS[1:]]}
    assert replicas(plan([BEFORE_PATRONI], **around)) == 3
    assert effects(plan([One(role="")], **around), "pods") == [], "it may still have every row"


@pytest.mark.parametrize(
    ("first", "volumes", "is_marked"),
    [
        (LEADER, ["pv-0"], True),
        (CRASHING, ["pv-0"], True),
        (CRASHING, ["pv-lost", "pv-1"], False),
        (BEFORE_PATRONI, ["pv-0"], False),
        (holding(100, is_proven=False), ["pv-0"], False),
    ],
)
def test_hibernation_marks_only_proven_data(first, volumes, is_marked):
    spec = {"numberOfInstances": 3, "hibernated": True}
    made = plan([first], spec=spec, live=1, extra=[STATE, *CLAIMS], status={"dataVolumes": volumes})
    assert replicas(made) == 0
    assert any(effect.startswith("mark as the first to start") for effect in effects(made)) == is_marked


def test_a_member_that_is_not_ready_keeps_no_other_from_starting():
    around = {"spec": {"numberOfInstances": 3}, "extra": [STATE, *CLAIMS]}
    (replacement, _) = lines(plan([BEFORE_PATRONI, ABSENT, ABSENT], **around), "pods")
    assert "spec.podManagementPolicy changed" in replacement

    cluster = make_cluster([BEFORE_PATRONI], without=["StatefulSet/acid-demo"], **around)
    assert cluster.statefulset["spec"]["podManagementPolicy"] == "Parallel"
    assert replicas(plan_cluster(cluster)) == 3


def test_an_unproven_replica_is_unhealthy():
    members = (LEADER, replace(REPLICA, tags={"unproven": True}))
    assert "(its new copy of the data has not caught up yet)" in conditions(*members)["Degraded"]


def test_an_unproven_replica_names_what_keeps_it_from_catching_up():
    def degraded(cause):
        report = {"mode": "stream", "fault": {"stage": "receive", "cause": cause, "since": 0}}
        return conditions(LEADER, replace(REPLICA, tags={"unproven": True, "replication": report}))["Degraded"]

    assert "the WAL that it needs is gone. To fix: pgherd rebuild acid-demo acid-demo-1" in degraded("WAL missing")
    assert "(its new copy of the data has not caught up yet)" in degraded("no stream")
