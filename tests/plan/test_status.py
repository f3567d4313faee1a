"""The status of a cluster: conditions from facts, and ``PostgresClusterStatus`` from the conditions."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any
from unittest.mock import ANY

import pytest

from pgherd.desired.advice.notice import Notice
from pgherd.desired.replicas import replica_count
from pgherd.errors import Fault, ManifestError
from pgherd.facts.catalogs import Catalogs
from pgherd.facts.decoding import decode
from pgherd.facts.unknown import Unknown
from pgherd.facts.workloads import CronJob
from pgherd.plan.plan import Plan
from pgherd.plan.planner import plan_cluster
from pgherd.plan.status import StatusFacts, derive_status, same
from plan.worlds import (
    ABSENT,
    CRASHING,
    LEADER,
    PREVIOUS,
    REPLICA,
    STANDBY_LEADER,
    STARTING,
    One,
    make_cluster,
    observed,
)

THEN, NOW = "2026-03-02T11:00:00Z", "2026-03-02T12:00:00Z"
CHANGE = {"spec": {"resources": {"requests": {"cpu": "1"}}}, "was": {}}


def account(members: Sequence[One], previous: Any = "Running", **around: Any) -> StatusFacts:
    """``previous``: the stored summary, or the whole status. ``failures``, ``catalogs``: as in a pass.

    ``generation``: of the manifest; the status was written at 1.
    """
    failures, generation = around.pop("failures", ()), around.pop("generation", 1)
    catalogs = around.pop("catalogs", None)
    seen = make_cluster(members, metadata={"generation": generation}, **around)
    if catalogs is not None:
        seen = replace(seen, observed=replace(seen.observed, catalogs=catalogs))
    before = {"PostgresClusterStatus": previous, "observedGeneration": 1} if isinstance(previous, str) else previous
    return StatusFacts(seen.observed, plan_cluster(seen), replica_count(seen.context), failures, previous=before)


def word(*members: One, **facts: Any) -> str:
    return str(derive_status(account(members, **facts), NOW)["PostgresClusterStatus"])


def conditions(*members: One, **facts: Any) -> dict[str, str]:
    return told(derive_status(account(members, **facts), NOW))


def told(status: Mapping[str, Any]) -> dict[str, str]:
    return {
        one["type"]: f"{one['status']} {one['reason']}" + (f": {one['message']}" if one["message"] else "")
        for one in status["conditions"]
    }


HEALTHY = {
    "Ready": "True PrimaryUp: acid-demo-0 accepts writes",
    "Progressing": "False AsWanted",
    "Degraded": "False AsWanted",
    "ConfigurationValid": "True Valid",
    "Paused": "False Automatic",
    "ReplicaService": "True ReplicasServe: Service acid-demo-repl leads to acid-demo-1",
}


def test_a_healthy_cluster() -> None:
    assert conditions(LEADER, REPLICA) == HEALTHY
    assert word(LEADER, REPLICA) == "Running"


def test_creation() -> None:
    nothing: dict[str, Any] = {"previous": "", "without": "everything", "spec": {"numberOfInstances": 2}}
    assert word(**nothing) == "Creating"
    found = conditions(**nothing)
    assert found["Ready"] == "False NoPrimary: no member accepts writes"
    assert found["Progressing"].startswith("True Creating: create ServiceAccount/postgres-pod; ")
    assert found["Degraded"] == "False AsWanted"
    coming: dict[str, Any] = {"previous": "Creating", "spec": {"numberOfInstances": 2}}
    assert word(STARTING, **coming) == "Creating"
    assert conditions(STARTING, **coming)["Progressing"] == "True Creating: waiting for acid-demo-0, 1 more"
    assert word(LEADER, STARTING, **coming) == "Creating"
    assert word(LEADER, REPLICA, **coming) == "Running"


def test_creation_is_complete_with_its_roles_and_databases() -> None:
    reading = {"catalogs": Unknown("the leader is not up")}
    assert word(LEADER, previous="Creating", **reading) == "Creating"
    assert conditions(LEADER, previous="Creating", **reading)["Ready"] == (
        "False DatabasesPending: roles and databases have not been created yet"
    )
    missing = Catalogs(server_version=180000)
    assert word(LEADER, previous="Creating", catalogs=missing) == "Creating"


def test_a_cluster_that_was_ready_stays_so_while_its_database_is_not_asked() -> None:
    previous = derive_status(account([LEADER]), THEN)
    found = conditions(LEADER, previous=previous, catalogs=Unknown("no login"))
    assert found["Ready"] == HEALTHY["Ready"]


def test_a_broken_image_during_a_rollout_is_reported_at_once() -> None:
    """Also while Patroni is unreachable, because no pod runs."""
    found = conditions(CRASHING, previous="Creating", spec={"numberOfInstances": 1})
    assert found["Degraded"] == (
        "True MembersUnhealthy: acid-demo-0 is not healthy (container postgres: CrashLoopBackOff: back-off)"
    )


def test_updating_until_the_last_member_is_healthy() -> None:
    """Updating from the first step of a change to the last member that comes back."""
    assert word(LEADER, REPLICA, generation=2, **CHANGE) == "Updating"
    assert word(LEADER, REPLICA.but(template=PREVIOUS), previous="Updating") == "Updating"
    assert word(LEADER, STARTING, previous="Updating") == "Updating"
    assert conditions(LEADER, STARTING, previous="Updating")["Progressing"] == "True Updating: waiting for acid-demo-1"
    assert word(LEADER, REPLICA, previous="Updating") == "Running"


def test_a_member_that_becomes_unhealthy_is_not_an_update() -> None:
    assert word(LEADER, CRASHING) == "Running"
    trouble = "container postgres: CrashLoopBackOff: back-off"
    assert conditions(LEADER, CRASHING) == HEALTHY | {
        "Degraded": f"True MembersUnhealthy: acid-demo-1 is not healthy ({trouble})",
        "ReplicaService": ANY,
    }
    assert conditions(LEADER, ABSENT, spec={"numberOfInstances": 2})["Degraded"] == (
        "True MembersUnhealthy: 1 of 2 members do not exist"
    )


def test_a_change_of_the_configuration_is_no_update_of_the_manifest() -> None:
    made = {"options": {"pod_terminate_grace_period": "10m"}, "had": {}}
    assert word(LEADER, REPLICA, **made) == "Running"
    assert conditions(LEADER, REPLICA, **made)["Progressing"] == "True Updating: apply StatefulSet/acid-demo"


@pytest.mark.parametrize(
    ("previous", "generation", "expected"),
    [
        ("", 1, "CreateFailed"),
        ("Creating", 1, "CreateFailed"),
        ("CreateFailed", 1, "CreateFailed"),
        ("Running", 2, "UpdateFailed"),
        ("Updating", 1, "UpdateFailed"),
        ("UpdateFailed", 1, "UpdateFailed"),
        ("Running", 1, "SyncFailed"),
        ("SyncFailed", 1, "SyncFailed"),
    ],
)
def test_failures(previous: str, generation: int, expected: str) -> None:
    failed = {"failures": ["apply Service/acid-demo: refused"], "previous": previous, "generation": generation}
    assert word(LEADER, **failed) == expected
    found = conditions(LEADER, **failed)
    assert found["Degraded"] == "True StepFailed: apply Service/acid-demo: refused"
    assert found["Ready"] == HEALTHY["Ready"]  # a failing step does not affect the primary
    assert word(LEADER, previous=expected) == "Running"  # the next pass without the failure is healthy


def broken(previous: str = "Running") -> StatusFacts:
    seen = observed([LEADER, REPLICA])
    fault = ManifestError("postgresql pg-demo/acid-demo", [Fault("spec.volume.size", "is no quantity", value="5Gb")])
    before = {"PostgresClusterStatus": previous, "observedGeneration": 0}
    return StatusFacts(replace(seen, manifest=fault), Plan(seen.key), None, previous=before)


def test_an_unusable_manifest_reports_nothing_about_its_members() -> None:
    status = derive_status(broken(), NOW)
    assert status["PostgresClusterStatus"] == "UpdateFailed"
    assert told(status) == {kind: text for kind, text in HEALTHY.items() if kind != "ReplicaService"} | {
        "ConfigurationValid": "False Invalid: spec.volume.size: is no quantity (is 5Gb)",
        "Progressing": "False Invalid: nothing is changed until the manifest can be used",
    }
    assert derive_status(broken(""), NOW)["PostgresClusterStatus"] == "CreateFailed"


def test_a_fault_of_one_concern() -> None:
    bad = {"options": {"pod_service_account_definition": "{no"}, "had": {}}
    assert word(LEADER, REPLICA, **bad) == "SyncFailed"
    found = conditions(LEADER, REPLICA, **bad)
    assert found["ConfigurationValid"].startswith("False Invalid: ")
    assert found["Progressing"].startswith("False Invalid: ")


def test_unhandled_fields_are_reported() -> None:
    status = derive_status(replace(account([LEADER]), unhandled=("spec.streams",)), NOW)
    assert told(status)["ConfigurationValid"] == (
        "True NotYetHandled: not handled by this version of pgherd: spec.streams"
    )
    assert status["PostgresClusterStatus"] == "Running"


def test_unknown_is_not_healthy_and_not_unhealthy() -> None:
    """Patroni's label on a ready pod still identifies the leader."""
    assert conditions(LEADER, REPLICA, patroni="no route to host") == HEALTHY | {
        "Degraded": "Unknown Unknown: the state of the members is unknown (no route to host)",
        "Paused": "Unknown Unknown: Patroni is unreachable",
    }
    assert word(LEADER, REPLICA, patroni="no route to host") == "Running"


def test_no_primary() -> None:
    assert conditions(REPLICA, REPLICA)["Ready"] == (
        "False NoPrimary: no member accepts writes; Patroni has found no member that it can promote. If this "
        "persists, pgherd "
        "failover acid-demo --to MEMBER shows what would be lost and then promotes that member"
    )
    assert conditions(LEADER.but(state="starting"), REPLICA)["Ready"] == "False NoPrimary: no member accepts writes"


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


def test_no_instances() -> None:
    found = conditions(spec={"numberOfInstances": 0})
    assert found["Ready"] == "False NoInstances: spec.numberOfInstances is 0"
    assert found["Degraded"] == "False AsWanted"
    assert word(previous="Creating", spec={"numberOfInstances": 0}) == "Running"


def test_standby_cluster() -> None:
    standby = {"spec": {"standby": {"standby_host": "10.9.9.9"}}}
    assert conditions(STANDBY_LEADER, **standby)["Ready"] == "True PrimaryUp: acid-demo-0 is the standby leader"


def test_a_standby_cluster_is_read_only_while_patroni_is_unreachable() -> None:
    """The label of a leader is ``master`` in both kinds of clusters; the manifest knows the difference."""
    standby = {"spec": {"standby": {"standby_host": "10.9.9.9"}}}
    silent = conditions(STANDBY_LEADER, patroni="no route to host", **standby)
    assert silent["Ready"] == "True PrimaryUp: acid-demo-0 is the standby leader"
    assert conditions(STARTING, **standby)["Ready"] == "False NoPrimary: the standby cluster has no leader"


@pytest.mark.parametrize("catalogs", [Unknown("no login"), Catalogs(server_version=180000)])
def test_a_once_complete_cluster_is_never_reported_to_lack_its_databases(catalogs: Any) -> None:
    """Also after a time without a primary, when the previous condition was not Ready."""
    previous = derive_status(account([REPLICA, REPLICA]), THEN)
    assert told(previous)["Ready"].startswith("False NoPrimary")
    assert conditions(LEADER, previous=previous, catalogs=catalogs)["Ready"] == HEALTHY["Ready"]


def test_paused() -> None:
    assert conditions(LEADER, paused=True)["Paused"].startswith("True MaintenanceMode: ")


def test_a_permanently_blocked_change_leaves_the_cluster_running() -> None:
    claim = {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": "pgdata-acid-demo-0"},
        "spec": {"resources": {"requests": {"storage": "9Gi"}}},
    }
    assert word(LEADER, previous="Creating", extra=[claim]) == "Running"
    assert conditions(LEADER, extra=[claim])["Progressing"].startswith("True Blocked: shrink ")


def test_a_temporarily_blocked_change_is_an_update() -> None:
    stuck = (LEADER.but(template=PREVIOUS), REPLICA.but(tags={"nofailover": True}))
    assert word(*stuck, previous="Updating") == "Updating"
    assert conditions(*stuck)["Progressing"].startswith("True Blocked: switch over from acid-demo-0 ")


def test_transition_times_change_only_with_the_status_of_a_condition() -> None:
    first = derive_status(account([LEADER, REPLICA]), THEN)
    again = derive_status(account([LEADER, REPLICA], previous=first), NOW)
    assert again == first
    unhealthy = derive_status(account([LEADER, CRASHING], previous=first), NOW)
    times = {one["type"]: one["lastTransitionTime"] for one in unhealthy["conditions"]}
    assert times == dict.fromkeys(HEALTHY, THEN) | {"Degraded": NOW, "ReplicaService": NOW}


def test_the_same_facts_give_the_same_status() -> None:
    """From any previous status, another pass never flips the summary back."""
    for members in ([LEADER, REPLICA], [LEADER, CRASHING], [STARTING], [REPLICA, REPLICA], []):
        for previous in (
            "",
            "Creating",
            "Running",
            "Updating",
            "UpdateFailed",
            "SyncFailed",
            "CreateFailed",
            "Invalid",
        ):
            for around in ({}, {"patroni": "no answer"}, CHANGE):
                first = derive_status(account(members, previous=previous, **around), THEN)
                second = derive_status(account(members, previous=first, **around), NOW)
                third = derive_status(account(members, previous=second, **around), NOW)
                assert same(second, third), (members, previous, around)


def test_a_string_status_and_foreign_fields_are_read() -> None:
    previous = {"PostgresClusterStatus": "Running", "stranger": "else"}
    assert word(LEADER, previous=previous) == "Running"
    assert not same(previous, derive_status(account([LEADER], previous=previous), NOW))


def test_generation() -> None:
    status = derive_status(account([LEADER], generation=4), NOW)
    assert status["observedGeneration"] == 4
    assert {one["observedGeneration"] for one in status["conditions"]} == {4}


def test_advice_is_a_warning_and_nothing_else() -> None:
    told_once = (
        Notice("InstanceLimits", Fault("spec.numberOfInstances", "is lowered to 3")),
        Notice("VersionHeld", Fault("spec.postgresql.version", "has no effect")),
    )
    sentences = "spec.numberOfInstances: is lowered to 3; spec.postgresql.version: has no effect"
    advised = replace(account([LEADER, REPLICA]), advice=told_once)
    assert told(derive_status(advised, NOW)) == {
        **HEALTHY,
        "ConfigurationValid": f"True Warnings: {sentences}",
    }
    both = replace(advised, unhandled=("spec.streams",))
    assert told(derive_status(both, NOW))["ConfigurationValid"] == (
        f"True NotYetHandled: not handled by this version of pgherd: spec.streams; {sentences}"
    )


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
    assert same(before, derive_status(account(other, previous=before, **around), NOW))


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
        "False Slow: acid-demo-1 is slow since 2026-03-02T11:58:00Z: the disk is slow. "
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


BACKUPS = {"backup": "2026-03-02T01:00:09Z", "since": "2026-02-25T01:00:07Z"}
DEAD = {"problem": "the store does not answer", "failing": "2026-03-02T11:58:00Z", "full": "2026-03-02T16:00:00Z"}


def archive_conditions(*members: One, **facts: Any) -> dict[str, str]:
    return {kind: text for kind, text in conditions(*members, **facts).items() if kind in ("Archiving", "BackedUp")}


def test_a_cluster_without_an_archive_has_no_archive_condition() -> None:
    assert archive_conditions(LEADER, REPLICA) == {}


def test_the_newest_base_backup_may_be_a_replicas() -> None:
    of_yesterday = LEADER.but(tags={"archive": {"backup": "2026-03-01T01:00:09Z", "since": "2026-02-24T01:00:07Z"}})
    assert archive_conditions(of_yesterday, REPLICA.but(tags={"archive": BACKUPS})) == {
        "Archiving": "True Archived",
        "BackedUp": "True Restorable: any point in time since 2026-02-25T01:00:07Z can be restored; "
        "the newest base backup is from 2026-03-02T01:00:09Z",
    }


def test_a_dead_archive_is_named_with_the_time_at_which_the_volume_is_full() -> None:
    leader = LEADER.but(tags={"archive": {**BACKUPS, **DEAD}})
    assert archive_conditions(leader, REPLICA)["Archiving"] == (
        "False NotArchived: nothing has been archived since 2026-03-02T11:58:00Z: the store does not answer; "
        "the primary's volume will be full at about 2026-03-02T16:00:00Z"
    )
    # A replica's archive command does not matter.
    assert archive_conditions(LEADER, REPLICA.but(tags={"archive": DEAD}))["Archiving"] == "True Archived"


def test_base_backups_that_fail() -> None:
    first = LEADER.but(tags={"archive": {"unsaved": "no room"}})
    assert archive_conditions(first)["BackedUp"] == "False BackupFailed: no room"
    assert archive_conditions(LEADER.but(tags={"archive": DEAD}))["BackedUp"] == (
        "False NoBackup: the first base backup is not finished"
    )


def test_a_member_that_saw_a_backup_without_its_wal_does_not_hide_it() -> None:
    early, later = LEADER.but(tags={"archive": {"backup": BACKUPS["backup"]}}), REPLICA.but(tags={"archive": BACKUPS})
    assert archive_conditions(early, later)["BackedUp"].startswith("True Restorable")


def test_a_gap_and_an_archive_that_is_switched_off() -> None:
    """A restore in place leaves a gap until the next base backup, and everything before it can still be restored."""
    facts = {**BACKUPS, "gaps": [["2026-03-01T10:00:00Z", "2026-03-01T10:01:00Z"]]}
    assert archive_conditions(LEADER.but(tags={"archive": facts}))["BackedUp"].startswith(
        "True Restorable: any point in time since 2026-02-25T01:00:07Z can be restored, "
        "except from 2026-03-01T10:00:00Z to 2026-03-01T10:01:00Z; "
    )
    off = "the parameter archive_mode is off, so no WAL is archived"
    assert archive_conditions(LEADER.but(tags={"archive": {"off": True}})) == {
        "Archiving": f"False ArchiveOff: {off}",
        "BackedUp": f"False ArchiveOff: {off}, and no base backup is taken",
    }


def test_the_reason_of_a_full_backup_that_was_due_as_an_increment() -> None:
    member = LEADER.but(tags={"archive": {**BACKUPS, "full_because": "summarize_wal is off"}})
    assert archive_conditions(member)["BackedUp"].endswith(
        "It is a full backup because an incremental one was not possible: summarize_wal is off"
    )


def test_the_archive_is_not_judged_while_patroni_is_unreachable() -> None:
    before = derive_status(account([LEADER.but(tags={"archive": BACKUPS})]), THEN)
    silent = archive_conditions(LEADER, previous=before, patroni="no answer")
    assert silent == dict.fromkeys(("Archiving", "BackedUp"), "Unknown Unknown: Patroni is unreachable")


def proved(status: dict[str, Any], *, backup: str = BACKUPS["backup"], previous: Any = "Running") -> dict[str, Any]:
    """The status with a job that proves backups."""
    facts = account([LEADER.but(tags={"archive": {**BACKUPS, "backup": backup}})], previous=previous)
    job = decode(CronJob, json.dumps({"metadata": {"name": "acid-demo-backup-proof"}, "status": status}).encode())
    children = {**facts.observed.children, "CronJob": {job.metadata.name: job}}
    return derive_status(replace(facts, observed=replace(facts.observed, children=children)), NOW)


def test_the_result_of_the_last_test_restore() -> None:
    tried = {"lastScheduleTime": "2026-03-02T05:00:00Z"}
    healthy = proved({**tried, "lastSuccessfulTime": "2026-03-02T05:04:00Z"})
    assert (
        told(healthy)["BackupProved"]
        == "True Proved: the base backup of 2026-03-02T01:00:09Z was restored and verified"
    )
    # While the newer backup waits or is being restored, the older result counts.
    for_later = "2026-03-03T01:00:05Z"
    assert told(proved(tried, backup=for_later, previous=healthy))["BackupProved"] == told(healthy)["BackupProved"]
    running = {"active": [{"name": "acid-demo-backup-proof-1"}], "lastScheduleTime": "2026-03-03T05:00:00Z"}
    assert told(proved(running, backup=for_later, previous=healthy))["BackupProved"] == told(healthy)["BackupProved"]
    assert "BackupProved" not in told(proved(running))
    assert told(proved({**tried, "lastSuccessfulTime": "2026-03-01T05:04:00Z"}))["BackupProved"] == (
        "False NotProved: the newest base backup failed its restore test; see pgherd backups acid-demo"
    )


def test_a_new_cluster_that_copies_its_data_has_not_failed() -> None:
    """The list of members shows the progress. A condition that changed every second would wake all watchers."""
    member = LEADER.but(role="replica", state="stopped", tags={"copying": "restoring base_1: 2 %"})
    seen = conditions(member, previous="Creating")
    assert seen["Ready"] == "False NoPrimary: no member accepts writes yet: acid-demo-0 copies the data"
    assert seen["Progressing"] == "True Creating: acid-demo-0 copies the data"
    assert word(member, previous="Creating") == "Creating"


def test_only_the_cron_job_of_dumps_says_whether_there_are_dumps() -> None:
    """A user may have others for the same cluster."""

    def dumped(*jobs: dict[str, Any]) -> str | None:
        facts = account([LEADER])
        made = [decode(CronJob, json.dumps(job).encode()) for job in jobs]
        children = {**facts.observed.children, "CronJob": {job.metadata.name: job for job in made}}
        return told(derive_status(replace(facts, observed=replace(facts.observed, children=children)), NOW)).get(
            "Dumped"
        )

    failed = {"lastScheduleTime": "2026-03-02T05:00:00Z"}
    own = {"metadata": {"name": "vacuum", "labels": {"application": "spilo"}}, "status": failed}
    assert dumped(own) is None
    done = {**failed, "lastSuccessfulTime": "2026-03-02T05:04:00Z"}
    labels = {"application": "spilo-logical-backup"}
    dumps = {"metadata": {"name": "logical-backup-acid-demo", "labels": labels}, "status": done}
    assert dumped(own, dumps) == "True DumpComplete: the last logical backup was finished at 2026-03-02T05:04:00Z"


def test_a_promoted_server_that_refuses_writes_is_no_primary() -> None:
    """Patroni's leader lock alone proves no primary: the server may still be in recovery."""
    seen = conditions(LEADER.but(in_recovery=True), REPLICA)
    assert seen["Ready"] == (
        "False NoPrimary: acid-demo-0 was promoted, but its server is still in recovery and refuses writes"
    )
    assert seen["Degraded"].startswith("True MembersUnhealthy: acid-demo-0 is not healthy")
