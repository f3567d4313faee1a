"""The status of a cluster: conditions from facts, and ``PostgresClusterStatus`` from the conditions."""

from __future__ import annotations

from dataclasses import replace
from typing import Any
from unittest.mock import ANY

import pytest

from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.errors import Fault, ManifestError
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.unknown import Unknown
from pgherd.plan.plan import Plan
from pgherd.plan.status.derive import StatusFacts, derive_status, same
from tests.pgherd.plan.statuses import CHANGE, HEALTHY, NOW, THEN, account, conditions, summary, told
from tests.pgherd.plan.worlds import (
    ABSENT,
    CRASHING,
    LEADER,
    PREVIOUS,
    REPLICA,
    STANDBY_LEADER,
    STARTING,
    observed,
)


def test_a_healthy_cluster() -> None:
    assert conditions(LEADER, REPLICA) == HEALTHY
    assert summary(LEADER, REPLICA) == "Running"


def test_creation() -> None:
    nothing: dict[str, Any] = {"previous": "", "without": "everything", "spec": {"numberOfInstances": 2}}
    assert summary(**nothing) == "Creating"
    found = conditions(**nothing)
    assert found["Ready"] == "False NoPrimary: no member accepts writes"
    assert found["Progressing"].startswith("True Creating: create ServiceAccount/postgres-pod; ")
    assert found["Degraded"] == "False AsWanted"
    coming: dict[str, Any] = {"previous": "Creating", "spec": {"numberOfInstances": 2}}
    assert summary(STARTING, **coming) == "Creating"
    assert conditions(STARTING, **coming)["Progressing"] == "True Creating: waiting for acid-demo-0, 1 more"
    assert summary(LEADER, STARTING, **coming) == "Creating"
    assert summary(LEADER, REPLICA, **coming) == "Running"


def test_a_primary_that_has_not_started_yet_is_no_problem() -> None:
    coming: dict[str, Any] = {"previous": "Creating", "catalogs": Unknown("no answer")}
    assert conditions(STARTING, **coming)["Progressing"] == "True Creating: waiting for a primary"
    starting = LEADER.but(state="starting")
    assert conditions(starting, **coming)["Progressing"] == "True Creating: waiting for acid-demo-0 to start"
    assert conditions(LEADER, **coming)["Progressing"] == "True Creating: roles and databases cannot be read: no answer"


def test_creation_is_complete_with_its_roles_and_databases() -> None:
    reading = {"catalogs": Unknown("the leader is not up")}
    assert summary(LEADER, previous="Creating", **reading) == "Creating"
    assert conditions(LEADER, previous="Creating", **reading)["Ready"] == (
        "False DatabasesPending: roles and databases have not been created yet"
    )
    missing = Catalogs(server_version=180000)
    assert summary(LEADER, previous="Creating", catalogs=missing) == "Creating"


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
    assert summary(LEADER, REPLICA, generation=2, **CHANGE) == "Updating"
    assert summary(LEADER, REPLICA.but(template=PREVIOUS), previous="Updating") == "Updating"
    assert summary(LEADER, STARTING, previous="Updating") == "Updating"
    assert conditions(LEADER, STARTING, previous="Updating")["Progressing"] == "True Updating: waiting for acid-demo-1"
    assert summary(LEADER, REPLICA, previous="Updating") == "Running"


def test_a_member_that_becomes_unhealthy_is_not_an_update() -> None:
    assert summary(LEADER, CRASHING) == "Running"
    trouble = "container postgres: CrashLoopBackOff: back-off"
    assert conditions(LEADER, CRASHING) == HEALTHY | {
        "Degraded": f"True MembersUnhealthy: acid-demo-1 is not healthy ({trouble})",
        "ReplicaService": ANY,
        "RolledOut": f"False Updating: acid-demo-1 is not healthy ({trouble})",
        "Reconciling": f"True Recovering: acid-demo-1 is not healthy ({trouble})",
        "Stalled": f"Unknown Failing: acid-demo-1 is not healthy ({trouble})",
    }
    assert conditions(LEADER, ABSENT, spec={"numberOfInstances": 2})["Degraded"] == (
        "True MembersUnhealthy: 1 of 2 members does not exist"
    )


def test_a_change_of_the_configuration_is_no_update_of_the_manifest() -> None:
    made = {"options": {"pod_terminate_grace_period": "10m"}, "had": {}}
    assert summary(LEADER, REPLICA, **made) == "Running"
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
    assert summary(LEADER, **failed) == expected
    found = conditions(LEADER, **failed)
    assert found["Degraded"] == "True StepFailed: apply Service/acid-demo: refused"
    assert found["Ready"] == HEALTHY["Ready"]  # a failing step does not affect the primary
    assert summary(LEADER, previous=expected) == "Running"  # the next pass without the failure is healthy


def broken(previous: str = "Running") -> StatusFacts:
    seen = observed([LEADER, REPLICA])
    fault = ManifestError("postgresql pg-demo/acid-demo", [Fault("spec.volume.size", "is no quantity", value="5Gb")])
    before = {"PostgresClusterStatus": previous, "observedGeneration": 0}
    return StatusFacts(replace(seen, manifest=fault), Plan(seen.key), None, previous=before)


def test_an_unusable_manifest_reports_nothing_about_its_members() -> None:
    status = derive_status(broken(), NOW)
    assert status["PostgresClusterStatus"] == "UpdateFailed"
    assert told(status) == {kind: text for kind, text in HEALTHY.items() if kind != "ReplicaService"} | {
        "RolledOut": "False Failing: spec.volume.size: is no quantity (is 5Gb)",
        "ConfigurationValid": "False Invalid: spec.volume.size: is no quantity (is 5Gb)",
        "Progressing": "False Invalid: nothing is changed until the manifest can be used",
        "Stalled": "True Invalid: spec.volume.size: is no quantity (is 5Gb)",
    }
    assert derive_status(broken(""), NOW)["PostgresClusterStatus"] == "CreateFailed"


def test_a_fault_of_one_concern() -> None:
    bad = {"options": {"pod_service_account_definition": "{no"}, "had": {}}
    assert summary(LEADER, REPLICA, **bad) == "SyncFailed"
    found = conditions(LEADER, REPLICA, **bad)
    assert found["ConfigurationValid"].startswith("False Invalid: ")
    assert found["Progressing"].startswith("False Invalid: ")


def test_no_instances() -> None:
    found = conditions(spec={"numberOfInstances": 0})
    stopped = "the cluster is scaled to zero (spec.numberOfInstances); pgherd scale acid-demo 1 starts it"
    assert found["Ready"] == f"False NoInstances: {stopped}"
    assert found["Degraded"] == "False AsWanted"
    assert summary(previous="Creating", spec={"numberOfInstances": 0}) == "Running"


def test_a_cluster_is_ready_until_its_primary_has_stopped() -> None:
    asleep: dict[str, Any] = {"spec": {"numberOfInstances": 2, "hibernated": True}, "was": {"numberOfInstances": 2}}
    assert conditions(CRASHING, LEADER, **asleep)["Ready"] == "True PrimaryUp: acid-demo-1 accepts writes"
    assert "the hibernation is not complete" in conditions(CRASHING, CRASHING, **asleep)["Ready"]
    assert conditions(**asleep)["Ready"].startswith("False Hibernated: the cluster is hibernated")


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
    assert summary(LEADER, previous="Creating", extra=[claim]) == "Running"
    assert conditions(LEADER, extra=[claim])["Progressing"].startswith("True Blocked: shrink ")


def test_a_temporarily_blocked_change_is_an_update() -> None:
    stuck = (LEADER.but(template=PREVIOUS), REPLICA.but(tags={"nofailover": True}))
    assert summary(*stuck, previous="Updating") == "Updating"
    assert conditions(*stuck)["Progressing"].startswith("True Blocked: switch over from acid-demo-0 ")


def test_transition_times_change_only_with_the_status_of_a_condition() -> None:
    first = derive_status(account([LEADER, REPLICA]), THEN)
    again = derive_status(account([LEADER, REPLICA], previous=first), NOW)
    assert again == first
    unhealthy = derive_status(account([LEADER, CRASHING], previous=first), NOW)
    times = {one["type"]: one["lastTransitionTime"] for one in unhealthy["conditions"]}
    assert times == dict.fromkeys(HEALTHY, THEN) | dict.fromkeys(
        ("Degraded", "ReplicaService", "Reconciling", "Stalled", "RolledOut"), NOW
    )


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
    assert summary(LEADER, previous=previous) == "Running"
    assert not same(previous, derive_status(account([LEADER], previous=previous), NOW))


def test_generation() -> None:
    status = derive_status(account([LEADER], generation=4), NOW)
    assert status["observedGeneration"] == 4
    assert {one["observedGeneration"] for one in status["conditions"]} == {4}


def test_advice_is_a_warning_and_nothing_else() -> None:
    told_once = (
        FieldWarning("InstanceLimits", Fault("spec.numberOfInstances", "is lowered to 3")),
        FieldWarning("VersionHeld", Fault("spec.postgresql.version", "has no effect")),
    )
    sentences = "spec.numberOfInstances: is lowered to 3; spec.postgresql.version: has no effect"
    advised = replace(account([LEADER, REPLICA]), advice=told_once)
    assert told(derive_status(advised, NOW)) == {
        **HEALTHY,
        "ConfigurationValid": f"True Warnings: {sentences}",
    }


def test_a_new_cluster_that_copies_its_data_has_not_failed() -> None:
    """The list of members shows the progress. A condition that changed every second would wake all watchers."""
    member = LEADER.but(role="replica", state="stopped", tags={"copying": "restoring base_1: 2 %"})
    seen = conditions(member, previous="Creating")
    assert seen["Ready"] == "False NoPrimary: no member accepts writes yet: acid-demo-0 copies the data"
    assert seen["Progressing"] == "True Creating: acid-demo-0 copies the data"
    assert summary(member, previous="Creating") == "Creating"


def test_many_steps_are_counted() -> None:
    message = conditions(LEADER, spec={"users": {f"r{number}": [] for number in range(100)}}, was={})["Progressing"]
    assert message.endswith("; and 71 more steps")


def test_the_pause_of_an_upgrade_is_no_reason_for_a_failover_or_a_resume():
    stopping = {"pgherd.io/upgrade": '{"id": "up/1", "phase": "stop"}'}
    stopped, paused = REPLICA.but(state="stopped"), {"paused": True}
    found = conditions(stopped.but(annotations=stopping), REPLICA, **paused)
    assert "while acid-demo-0 switches its data" in found["Ready"]
    assert "failover" not in found["Ready"]
    assert "Do not resume it" in found["Paused"]
    assert "pgherd resume" in conditions(stopped, REPLICA, **paused)["Paused"]


def test_a_primary_that_has_stopped_for_a_switch_is_not_ready_although_it_keeps_its_lock_and_label():
    silent = LEADER.but(answers=False, annotations={"pgherd.io/upgrade": '{"id": "up/1", "phase": "run"}'})
    for found in (conditions(silent, REPLICA, paused=True), conditions(silent, patroni="connection refused")):
        assert found["Ready"].startswith("False NoPrimary: no member accepts writes while acid-demo-0 switches")
