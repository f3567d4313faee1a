"""The members behind the replica Service with ``maxReplicaLag``, and the condition that reports them."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest

from pgherd.api.manifest.postgresql import parse_postgresql
from pgherd.errors import ManifestError
from pgherd.plan.planner import plan_cluster
from pgherd.plan.status.derive import StatusFacts, derive_status
from pgherd.plan.steps import PatchObject
from pgjobs.keys import LAG_CROSSED_AT, READS
from tests.pgherd.desired.contexts import manifest
from tests.pgherd.plan.worlds import (
    CRASHING,
    LEADER,
    NOW,
    REPLICA,
    STANDBY_LEADER,
    One,
    effects,
    lines,
    make_cluster,
    plan,
)

MI = 2**20
LIMIT = {"maxReplicaLag": "16Mi"}
PRIMARY = LEADER.but(position=100 * MI)
FALLBACK = PRIMARY.but(reads="serving")


def behind(megabytes: int, reads: str = "serving", *, since: int | None = None) -> One:
    """Return a replica that has received all WAL, so Patroni reports no lag, but has not replayed all of it."""
    crossed = {} if since is None else {LAG_CROSSED_AT: (NOW - timedelta(seconds=since)).isoformat()}
    return REPLICA.but(position=(100 - megabytes) * MI, reads=reads, annotations=crossed)


def labels(*members: One, **around: Any) -> list[tuple[int, str | None]]:
    """Return the ordinal and new label of each patched pod, in order."""
    steps = [step for step in plan(members, spec=LIMIT, **around).steps if isinstance(step, PatchObject)]
    return [(int(step.name[-1]), step.patch["metadata"]["labels"][READS]) for step in steps if step.kind == "Pod"]


def patch(*members: One) -> Any:
    (step,) = plan(members, spec=LIMIT).steps
    assert isinstance(step, PatchObject)
    return step.patch["metadata"]


def condition(*members: One, **around: Any) -> str:
    cluster = make_cluster(members, **around)
    facts = StatusFacts(
        cluster.observed, plan_cluster(cluster), len(members), previous={"PostgresClusterStatus": "Running"}
    )
    found = next(one for one in derive_status(facts, NOW.isoformat())["conditions"] if one["type"] == "ReplicaService")
    return f"{found['status']} {found['reason']}: {found['message']}"


def test_a_short_burst_removes_no_replica() -> None:
    assert patch(PRIMARY, behind(17)) == {
        "labels": {READS: "serving"},
        "annotations": {LAG_CROSSED_AT: NOW.isoformat()},
    }
    assert labels(PRIMARY, behind(17, since=4)) == []
    assert patch(PRIMARY, behind(16, since=9)) == {"labels": {READS: "serving"}, "annotations": {LAG_CROSSED_AT: None}}


def test_a_replica_leaves_after_five_seconds_above_the_limit() -> None:
    assert lines(plan([PRIMARY, behind(16), behind(17, since=5)], spec=LIMIT)) == [
        "stop serving the replica Service on Pod/acid-demo-2 (it lags more than 16Mi (spec.maxReplicaLag))"
    ]


def test_the_primary_joins_before_the_last_replica_leaves() -> None:
    assert labels(behind(17, since=5), PRIMARY) == [(1, "serving"), (0, "lagging")]
    assert labels(behind(17, "lagging"), FALLBACK) == []


@pytest.mark.parametrize("replica", [CRASHING, behind(0).but(pod="terminating"), behind(0).but(state="starting")])
def test_the_primary_replaces_a_replica_that_is_down(replica: One) -> None:
    assert labels(PRIMARY, replica)[0] == (0, "serving")


def test_a_new_replica_joins_before_the_primary_leaves() -> None:
    assert labels(FALLBACK, behind(16, "")) == [(1, "serving"), (0, None)]


def test_a_lagging_replica_returns_thirty_seconds_after_it_came_within_half_of_the_limit() -> None:
    assert labels(FALLBACK, behind(9, "lagging")) == []
    assert patch(FALLBACK, behind(8, "lagging")) == {
        "labels": {READS: "lagging"},
        "annotations": {LAG_CROSSED_AT: NOW.isoformat()},
    }
    assert labels(FALLBACK, behind(0, "lagging", since=29)) == []
    assert labels(FALLBACK, behind(16, "lagging", since=30)) == [(1, "serving"), (0, None)]


def test_exceeding_the_limit_again_restarts_the_wait() -> None:
    assert patch(FALLBACK, behind(17, "lagging", since=60)) == {
        "labels": {READS: "lagging"},
        "annotations": {LAG_CROSSED_AT: None},
    }


@pytest.mark.parametrize("text", ["soon", "2026-03-02T11:00:00"])
def test_an_unreadable_time_restarts_the_wait(text: str) -> None:
    assert labels(FALLBACK, behind(0, "lagging").but(annotations={LAG_CROSSED_AT: text})) == [(1, "lagging")]


def test_a_replica_that_does_not_stream_stays_but_does_not_join() -> None:
    assert labels(PRIMARY, behind(0).but(state="running"), behind(0, "").but(state="running")) == []


def test_a_silent_replica_is_judged_by_its_last_record() -> None:
    silent = behind(0).but(answers=False)
    assert labels(PRIMARY, silent, behind(0, since=5).but(answers=False, lag=17 * MI), silent.but(reads="")) == [
        (2, "lagging")
    ]


def test_nothing_changes_while_the_lag_is_unknown() -> None:
    replicas = behind(50, since=60), behind(0, "lagging", since=60)
    assert labels(PRIMARY.but(answers=False), *replicas) == []
    assert labels(CRASHING, *replicas) == []
    assert labels(PRIMARY, *replicas, patroni="timed out") == []


def test_an_empty_service_gets_the_primary_even_if_patroni_is_unreachable() -> None:
    assert labels(PRIMARY, behind(0, ""), patroni="timed out") == [(0, "serving")]


def test_a_new_and_a_previous_primary_leave_after_a_failover() -> None:
    assert labels(behind(0).but(label="master"), FALLBACK, behind(0)) == [(0, None), (1, None)]


def test_a_standby_cluster_measures_against_its_leader() -> None:
    assert labels(STANDBY_LEADER.but(position=100 * MI), behind(17, since=5))[:2] == [(0, "serving"), (1, "lagging")]


def test_the_service_selects_the_label_only_once_a_pod_has_it() -> None:
    assert effects(plan([PRIMARY, behind(0, "")], spec=LIMIT, was={})) == [
        "start serving the replica Service on Pod/acid-demo-1"
    ]
    assert effects(plan([PRIMARY, behind(0)], spec=LIMIT, was={})) == ["apply Service/acid-demo-repl"]


def test_the_labels_stay_until_the_service_no_longer_selects_them() -> None:
    assert effects(plan([PRIMARY, behind(0)], was=LIMIT)) == ["apply Service/acid-demo-repl"]
    assert effects(plan([PRIMARY, behind(0)])) == ["remove the label pgherd.io/reads on Pod/acid-demo-1"]


def test_the_condition_says_where_the_service_leads() -> None:
    assert condition(PRIMARY, behind(0), behind(17, "lagging"), spec=LIMIT) == (
        "True ReplicasServe: Service acid-demo-repl leads to acid-demo-1; left out by spec.maxReplicaLag: acid-demo-2"
    )
    assert condition(FALLBACK, behind(17, "lagging"), spec=LIMIT) == (
        "False PrimaryServes: Service acid-demo-repl leads to the primary, because no replica is available; "
        "left out by spec.maxReplicaLag: acid-demo-1"
    )


def test_an_empty_service_is_reported_without_a_limit() -> None:
    assert condition(PRIMARY, CRASHING) == (
        "False NoEndpoints: Service acid-demo-repl leads to no pod, because no replica is available. "
        "With spec.maxReplicaLag, it would fall back to the primary"
    )
    assert condition(PRIMARY) == (
        "False SingleMember: Service acid-demo-repl leads to no pod, because the cluster has one member. "
        "With spec.maxReplicaLag, it would fall back to the primary"
    )


@pytest.mark.parametrize("limit", ["30s", "5m", "0Mi", "100", "64Ki", "-1Mi", "16MB"])
def test_a_limit_that_is_no_amount_of_wal_is_refused(limit: str) -> None:
    with pytest.raises(ManifestError, match=r"spec\.maxReplicaLag.*an amount of WAL.*16Mi"):
        parse_postgresql(manifest(maxReplicaLag=limit))
