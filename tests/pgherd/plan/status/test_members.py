"""Conditions that report unhealthy members, poolers and volumes."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from pgherd.errors import Fault
from pgherd.plan.status.derive import derive_status, same
from pgjobs import full_volume
from tests.pgherd.plan.claims import claim
from tests.pgherd.plan.statuses import CHANGE, HEALTHY, NOW, THEN, account, conditions, summary, told
from tests.pgherd.plan.worlds import (
    CRASHING,
    LEADER,
    REPLICA,
    STARTING,
    One,
)


def test_unknown_is_not_healthy_and_not_unhealthy() -> None:
    """Patroni's label on a ready pod still identifies the leader."""
    assert conditions(LEADER, REPLICA, patroni="no route to host") == HEALTHY | {
        "RolledOut": "Unknown Unknown: the health of the members is unknown",
        "Degraded": "Unknown Unknown: the state of the members is unknown (no route to host)",
        "Paused": "Unknown Unknown: Patroni is unreachable",
        "ReplicaService": "Unknown Unknown: Patroni is unreachable",
    }
    assert summary(LEADER, REPLICA, patroni="no route to host") == "Running"


def test_a_failing_sidecar_takes_the_primary_out_of_its_service() -> None:
    found = conditions(LEADER.but(failing="exporter"), REPLICA, options={"kubernetes_use_configmaps": True})
    assert found["Ready"] == (
        "False NoAddress: Service acid-demo does not lead to the primary acid-demo-0, because its pod is not ready "
        "(container exporter: CrashLoopBackOff)"
    )


@pytest.mark.parametrize(
    "members", [(LEADER, REPLICA.but(failing="exporter")), (REPLICA, LEADER.but(failing="exporter"))]
)
def test_a_failing_sidecar_is_named_while_clients_reach_the_primary(members) -> None:
    """In Endpoints, Patroni publishes the primary's address whether its pod is ready or not."""
    found = conditions(*members, options={"kubernetes_use_configmaps": False})
    assert found["Ready"].startswith("True")
    assert found["Degraded"] == (
        "True MembersUnhealthy: the pod acid-demo-1 is not ready (container exporter: CrashLoopBackOff)"
    )


def test_no_primary() -> None:
    assert conditions(REPLICA, REPLICA)["Ready"] == (
        "False NoPrimary: no member accepts writes; Patroni has found no member that it can promote. If this "
        "persists, pgherd "
        "failover acid-demo --to MEMBER shows what would be lost and then promotes that member"
    )
    assert conditions(LEADER.but(state="starting"), REPLICA)["Ready"] == "False NoPrimary: no member accepts writes"


def test_no_failover_is_suggested_while_the_only_member_restarts() -> None:
    restarted = REPLICA.but(state="running", postmaster="2026-03-02 11:59:55+00:00")
    for member in (restarted.but(state="stopped"), restarted.but(state="starting"), restarted):
        assert conditions(member)["Ready"] == "False NoPrimary: no member accepts writes; the only member is restarting"
    assert "pgherd failover" in conditions(REPLICA.but(state="running"))["Ready"]


def test_no_failover_is_suggested_while_a_stopped_cluster_starts() -> None:
    marked = claim("pgdata-acid-demo-0", "5Gi")
    marked["metadata"] = {**marked["metadata"], "annotations": {"pgherd.io/asleep": "true"}}
    waking = {"spec": {"numberOfInstances": 2}, "extra": [marked]}
    assert conditions(REPLICA.but(state="starting"), **waking)["Ready"].endswith("; the last leader is starting")
    assert "pgherd failover" in conditions(REPLICA.but(state="running"), **waking)["Ready"]


NO_LIBRARY = 'could not access file "no_such_library": No such file or directory'


def test_the_reason_why_postgresql_does_not_start_is_in_both_conditions() -> None:
    down = REPLICA.but(state="start failed", tags={"start_failed": NO_LIBRARY})
    found = conditions(down, down)
    assert found["Ready"] == f"False NoPrimary: no member accepts writes; PostgreSQL does not start: {NO_LIBRARY}"
    assert found["Degraded"] == (
        f"True MembersUnhealthy: acid-demo-0 is not healthy (PostgreSQL does not start: {NO_LIBRARY}); "
        f"acid-demo-1 is not healthy (PostgreSQL does not start: {NO_LIBRARY})"
    )
    # A running member may lead, so a failover is suggested as long as one exists.
    assert "pgherd failover acid-demo --to MEMBER" in conditions(down, REPLICA)["Ready"]
    assert conditions(down, previous="Creating")["Degraded"].startswith("True MembersUnhealthy: ")


def test_wal_of_an_extension_that_is_not_preloaded_names_the_field() -> None:
    down = REPLICA.but(state="start failed", tags={"start_failed": "resource manager with ID 137 not registered"})
    assert conditions(down)["Ready"].endswith("the extension that wrote this WAL, with spec.extensions.preload")


def test_a_crash_looping_container_is_reported_with_the_reason() -> None:
    ended = f"PostgreSQL does not start: {NO_LIBRARY}"
    crashing = CRASHING.but(ended=ended)
    told_of_both = "container postgres: CrashLoopBackOff: " + ended
    assert conditions(crashing, previous="Creating")["Ready"].endswith(f"no member accepts writes; {told_of_both}")
    assert conditions(LEADER, crashing)["Degraded"].endswith(f"acid-demo-1 is not healthy ({told_of_both})")
    # Between two crashes, its container runs for some seconds.
    assert ended in conditions(REPLICA.but(state="stopped", ended=ended), previous="Creating")["Ready"]
    assert ended not in conditions(LEADER.but(ended=ended))["Ready"]


def test_an_unprovisioned_volume_is_named() -> None:
    claim = {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": "pgdata-acid-demo-0"},
        "spec": {"storageClassName": "fast"},
    }
    why = "waits for its volume: PersistentVolumeClaim pgdata-acid-demo-0 is not bound, StorageClass fast"
    found = conditions(STARTING, extra=[claim])
    assert found["Ready"] == f"False NoPrimary: no member accepts writes; {why}"
    assert found["Degraded"] == f"True MembersUnhealthy: acid-demo-0 is not healthy ({why})"
    bound = {**claim, "spec": {**claim["spec"], "volumeName": "pvc-1"}}
    assert why not in conditions(STARTING, extra=[bound])["Ready"]


def test_a_missing_secret_is_named_while_no_pod_can_start() -> None:
    fault = Fault("spec.tls.secretName", "names the Secret shared, which does not exist")
    for member, reason in ((STARTING, "ObjectMissing"), (LEADER, "PrimaryUp")):
        facts = account([member], "Creating")
        named = replace(facts.observed.named, missing=fault)
        facts = replace(facts, observed=replace(facts.observed, named=named))
        ready = derive_status(facts, NOW)["conditions"][0]
        assert ready["reason"] == reason
        assert (str(fault) == ready["message"]) is (reason == "ObjectMissing")


def test_a_member_with_data_of_another_history_is_named_with_what_it_waits_for() -> None:
    why = "its data left the leader's history; 3 GiB more are needed for a new copy"
    other = REPLICA.but(state="running", tags={"waits_for_copy": why})
    assert conditions(LEADER, other)["Degraded"] == f"True MembersUnhealthy: acid-demo-1 is not healthy ({why})"


STUCK = {"live": 2, "spec": {"numberOfInstances": 1}}
"""The leader must be replaced, and the other member is too far behind to take over."""


def crashing(delay: str) -> One:
    return CRASHING.but(
        message=f"back-off {delay} restarting failed container=postgres pod=acid-demo-1_pg-demo(0b8c)",
    )


@pytest.mark.parametrize(
    ("one", "other", "around"),
    [
        ([REPLICA.but(lag=50_000_000), LEADER], [REPLICA.but(lag=90_000_000), LEADER], STUCK),
        ([LEADER, crashing("10s")], [LEADER, crashing("2m40s")], {}),
        ([LEADER, crashing("10s")], [LEADER, crashing("1m20.5s")], CHANGE),
    ],
    ids=["lag", "delay", "delay in the way of a rolling update"],
)
def test_a_fluctuating_number_does_not_change_the_status(
    one: list[One], other: list[One], around: dict[str, Any]
) -> None:
    before = derive_status(account(one, **around), THEN)
    assert told(before)["Progressing" if around else "Degraded"].startswith("True ")
    before = derive_status(account(one, previous=before, **around), NOW)  # an error that has lasted is a failure
    assert same(before, derive_status(account(other, previous=before, **around), "2026-03-02T12:05:00Z"))


def test_the_message_for_a_container_that_waits_for_its_restart() -> None:
    assert conditions(LEADER, crashing("2m40s"))["Degraded"] == (
        "True MembersUnhealthy: acid-demo-1 is not healthy (container postgres: CrashLoopBackOff: "
        "back-off restarting failed container=postgres pod=acid-demo-1_pg-demo(0b8c))"
    )


def pooler(ready: int, progress: str, **waiting: str) -> list[dict[str, Any]]:
    """Return the last status of a Deployment of two pods, and one of its pods."""
    labels = {"connection-pooler": "acid-demo-pooler"}
    status = {
        "observedGeneration": 1,
        "readyReplicas": ready,
        "conditions": [{"type": "Progressing", "reason": progress}],
    }
    spec = {"replicas": 2, "selector": {"matchLabels": labels}}
    state = {"waiting": waiting} if waiting else {"running": {}}
    containers = [{"name": "connection-pooler", "state": state}]
    return [
        {"kind": "Deployment", "metadata": {"name": "acid-demo-pooler"}, "spec": spec, "status": status},
        {
            "kind": "Pod",
            "metadata": {"name": "acid-demo-pooler-x", "labels": labels},
            "status": {"phase": "Running", "containerStatuses": containers},
        },
    ]


@pytest.mark.parametrize(
    ("pods", "told"),
    [
        (pooler(2, "NewReplicaSetAvailable"), "False AsWanted"),
        # The cluster was just created, so this is not a problem yet.
        (pooler(0, "ReplicaSetUpdated"), "False AsWanted"),
        (
            pooler(1, "NewReplicaSetAvailable"),
            "True PoolersUnhealthy: connection pooler acid-demo-pooler: 1 of 2 pods are ready",
        ),
        (
            pooler(0, "ReplicaSetUpdated", reason="ErrImagePull", message="no such image"),
            "True PoolersUnhealthy: connection pooler acid-demo-pooler: 0 of 2 pods are ready "
            "(container connection-pooler: ErrImagePull: no such image)",
        ),
    ],
)
def test_a_pooler_that_is_down_is_named(pods: list[dict[str, Any]], told: str) -> None:
    found = conditions(LEADER, REPLICA, extra=pods)
    assert found["Degraded"] == told
    assert found["Ready"] == HEALTHY["Ready"], "members serve without it"


def test_a_pooler_is_named_beside_unhealthy_members() -> None:
    assert conditions(LEADER, CRASHING, extra=pooler(0, "NewReplicaSetAvailable"))["Degraded"] == (
        "True MembersUnhealthy: acid-demo-1 is not healthy (container postgres: CrashLoopBackOff: back-off); "
        "connection pooler acid-demo-pooler: 0 of 2 pods are ready"
    )


@pytest.mark.parametrize(("field", "noun"), [("spec.volume", "volume"), ("spec.walVolume", "WAL volume")])
def test_a_volume_on_which_the_only_member_cannot_start(field: str, noun: str) -> None:
    seen = conditions(CRASHING.but(ended=full_volume.message(field, 1000)))
    fix = f"is full. To fix: increase {field}.size"
    assert seen["DiskSpace"] == f"False Filling: acid-demo-0 cannot start, because its {noun} {fix}"
    assert fix in seen["Ready"]


def test_volumes_that_fill() -> None:
    def room(**leader: Any) -> str:
        return conditions(LEADER.but(tags={"volume": {"size": 10_000, **leader}}), REPLICA)["DiskSpace"]

    assert "DiskSpace" not in conditions(LEADER, REPLICA)
    assert room(used=79) == "True Enough"
    assert room(used=83) == "False Filling: acid-demo-0 has used over 80 % of its volume"
    assert room(used=40, full="2026-03-02T16:00:00Z") == (
        "False Filling: acid-demo-0 has used over 40 % of its volume, "
        "and at this rate it will be full at about 2026-03-02T16:00:00Z"
    )
    full = {"volume": {"size": 10_000, "used": 96, "readOnly": True}}
    assert room(**full["volume"]).startswith(
        "False ReadOnly: acid-demo-0 accepts no writes: its volume is nearly full."
    )
    assert conditions(LEADER.but(tags=full))["Ready"].startswith("False ReadOnly: acid-demo-0 is read-only")
    assert conditions(LEADER, REPLICA.but(tags=full))["Ready"].startswith("True"), "a replica reads only, anyway"


def test_an_incident_on_any_member_is_reported() -> None:
    calm = LEADER.but(tags={"slow": {"sessions": 0}})
    incident = {"sessions": 10, "cause": "SlowDisk", "title": "the disk is slow", "since": "2026-03-02T11:58:00Z"}
    assert "Responsive" not in conditions(LEADER, REPLICA)
    assert conditions(calm, REPLICA)["Responsive"] == "True AsUsual"
    assert conditions(calm, REPLICA.but(tags={"slow": incident}))["Responsive"] == (
        "False Slow: acid-demo-1 has been slow since 2026-03-02T11:58:00Z: the disk is slow. "
        "For the fix, run pgherd slow acid-demo"
    )


def test_a_disk_that_several_volumes_share_is_named_as_such() -> None:
    """Other workloads may be filling it, so no time is forecast."""
    claims = [
        {
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": {"name": "pgdata-acid-demo-0", "labels": {"cluster-name": "acid-demo"}},
            "spec": {"resources": {"requests": {"storage": "1Gi"}}},
        }
    ]

    def told(kind: str, **leader: Any) -> str:
        return conditions(LEADER.but(tags={"volume": {"size": 100_000, **leader}}), REPLICA, extra=claims)[kind]

    assert told("DiskSpace", used=88, full="2026-03-02T16:00:00Z") == "True Enough"
    assert told("DiskSpace", used=97, full="2026-03-02T16:00:00Z") == (
        "False Filling: the disk that the volume of acid-demo-0 shares with others is over 95 % full"
    )
    assert "free space on that disk" in told("Ready", used=99, readOnly=True)


def test_a_promoted_server_that_refuses_writes_is_no_primary() -> None:
    """Patroni's leader lock alone proves no primary: the server may still be in recovery."""
    seen = conditions(LEADER.but(in_recovery=True), REPLICA)
    assert seen["Ready"] == (
        "False NoPrimary: acid-demo-0 was promoted, but its server is still in recovery and refuses writes"
    )
    assert seen["Degraded"] == "True MembersUnhealthy: acid-demo-0 is not healthy (still in recovery)"


def test_a_container_that_was_killed_for_its_memory_is_reported_for_three_minutes() -> None:
    assert conditions(LEADER, REPLICA.but(killed="2026-03-02T11:57:01Z"))["Responsive"] == (
        "False OutOfMemory: acid-demo-1 ran out of memory at 2026-03-02T11:57:01Z (OOMKilled). "
        "For the fix, run pgherd slow acid-demo"
    )
    assert "Responsive" not in conditions(LEADER, REPLICA.but(killed="2026-03-02T11:57:00Z"))
