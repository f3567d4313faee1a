"""Deletion proceeds group by group, and touches no foreign object."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Any

import msgspec
import pytest

from pgherd.facts.observed import Observed
from pgherd.plan.deletion.preview import deletion_preview
from pgherd.plan.steps import Delete
from pgherd.planning.passes import is_deleting, plan_tear_down
from pgjobs.keys import ONLY_COPY
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.plan.worlds import LEADER, NOW, REPLICA, TERMINATING, deleted, effects, lines, observed
from tests.support.kube.operation_objects import operation

CLAIMS = [
    {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": f"pgdata-acid-demo-{ordinal}", "labels": {"cluster-name": "acid-demo", ONLY_COPY: None}},
    }
    for ordinal in (0, 1, 4)
]
STATE = [
    {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": f"acid-demo-{suffix}"}}
    for suffix in ("config", "leader")
]
CONSENT = {"persistent_volume_claim_retention_policy": {"when_deleted": "delete"}}
"""Lets a deletion destroy the last copy. ``test_only_copy.py`` has the other cases."""
WAY_OUT = "wait ({} being deleted)"


def world(*members: Any, without: Sequence[str] = (), extra: Any = (), **metadata: Any) -> Observed:
    return observed(
        list(members) or [LEADER, REPLICA],
        metadata=metadata or deleted(),
        without=without,
        extra=[*CLAIMS, *STATE, *extra],
    )


def deletion(seen: Observed, gone: bool = False, **options: Any) -> list[str]:
    return [
        line.replace(" (the cluster was deleted)", "")
        for line in lines(plan_tear_down(seen, configuration(**CONSENT, **options), NOW, gone=gone).plan)
    ]


def drop(seen: Observed, told: Sequence[str]) -> Observed:
    """Return the world after these deletions."""
    gone = {line.removeprefix("delete ") for line in told if line.startswith("delete ")}
    children = {
        kind: {name: view for name, view in found.items() if f"{kind}/{name}" not in gone}
        for kind, found in seen.children.items()
    }
    instances = tuple(one for one in seen.instances if f"Pod/{one.name}" not in gone)
    return replace(seen, children=children, instances=instances)


def test_requested_operations_are_deleted_first() -> None:
    """Otherwise a new cluster with this name would continue it, and might roll back to data that it never had."""
    returns = operation("Revert", status={"phase": "Running", "startTime": "2026-03-02T11:59:50Z"})
    assert deletion(world(extra=[returns])) == ["delete PostgresOperation/wish", WAY_OUT.format("1 object is")]


def test_groups_in_order() -> None:
    seen, told = world(), []
    for _ in range(20):
        step = deletion(seen)
        if not step:
            break
        told.append(step)
        seen = drop(seen, step)
        if step[0].startswith("remove the finalizer"):
            break
    user = "acid-demo.credentials.postgresql.acid.zalan.do"
    assert told == [
        ["delete StatefulSet/acid-demo", WAY_OUT.format("1 object is")],
        ["delete Pod/acid-demo-1", WAY_OUT.format("2 objects are")],
        ["delete Pod/acid-demo-0", WAY_OUT.format("1 object is")],
        [
            "delete PersistentVolumeClaim/pgdata-acid-demo-0",
            "delete PersistentVolumeClaim/pgdata-acid-demo-1",
            "delete PersistentVolumeClaim/pgdata-acid-demo-4",
            WAY_OUT.format("3 objects are"),
        ],
        [f"delete Secret/postgres.{user}", f"delete Secret/standby.{user}", WAY_OUT.format("2 objects are")],
        [
            "delete PodDisruptionBudget/postgres-acid-demo-pdb",
            "delete PodDisruptionBudget/postgres-acid-demo-critical-op-pdb",
            WAY_OUT.format("2 objects are"),
        ],
        [
            "delete Service/acid-demo",
            "delete Service/acid-demo-repl",
            "delete ConfigMap/acid-demo-config",
            "delete ConfigMap/acid-demo-leader",
            WAY_OUT.format("4 objects are"),
        ],
        ["remove the finalizer on postgresql/acid-demo (all children are gone)"],
    ]


def test_pods_outlive_their_statefulset_until_their_own_step() -> None:
    (step, _) = plan_tear_down(world(), configuration(**CONSENT), NOW).plan.steps
    assert isinstance(step, Delete)
    assert step.propagation == "Orphan"


def test_terminating_objects_are_awaited() -> None:
    seen = world(TERMINATING, TERMINATING, without=["StatefulSet/acid-demo"])
    assert deletion(seen) == [WAY_OUT.format("2 objects are")]


PODS_NEXT = {"without": ["StatefulSet/acid-demo"]}


def test_the_leader_is_deleted_after_the_others() -> None:
    assert deletion(world(LEADER, TERMINATING, **PODS_NEXT)) == [WAY_OUT.format("2 objects are")]
    assert deletion(world(LEADER, **PODS_NEXT)) == ["delete Pod/acid-demo-0", WAY_OUT.format("1 object is")]


def test_a_pod_that_hangs_is_not_awaited_forever() -> None:
    """Its node is dead, so no kubelet confirms its end. Its grace period ended at 11:59."""
    seen = world(LEADER, TERMINATING, **PODS_NEXT)
    later = plan_tear_down(seen, configuration(**CONSENT), NOW + timedelta(seconds=1)).plan
    assert effects(later) == ["delete Pod/acid-demo-0"]


def test_without_patroni_the_label_identifies_the_leader() -> None:
    seen = observed([REPLICA, LEADER], metadata=deleted(), patroni="no answer", **PODS_NEXT)
    assert deletion(seen) == ["delete Pod/acid-demo-0", WAY_OUT.format("2 objects are")]


def test_claims_and_secrets_stay_if_configured() -> None:
    seen, told = world(), []
    while step := deletion(seen, enable_persistent_volume_claim_deletion=False, enable_secrets_deletion=False):
        told += step
        seen = drop(seen, step)
        if "finalizer" in step[0]:
            break
    touched = {line.partition(" (")[0] for line in told if "PersistentVolumeClaim" in line or "Secret" in line}
    assert touched == {"mark as the first to start on PersistentVolumeClaim/pgdata-acid-demo-0"}
    assert told[-1].startswith("remove the finalizer")


FOREIGN = [
    {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "labels": {"cluster-name": "acid-demo"}}}
    for kind, name in (
        ("StatefulSet", "shop"),
        ("Deployment", "shop"),
        ("Pod", "shop-1"),
        ("PersistentVolumeClaim", "shop-data"),
        ("PersistentVolumeClaim", "pgdata-acid-demo2-0"),
        ("Secret", "shop-password"),
        ("Secret", "postgres.acid-demo2.credentials.postgresql.acid.zalan.do"),
        ("PodDisruptionBudget", "shop"),
        ("CronJob", "shop-report"),
        ("Service", "acid-demo-shop"),
        ("ConfigMap", "shop-settings"),
    )
]


def test_user_objects_with_our_labels_stay() -> None:
    seen, told = world(extra=FOREIGN), []
    while step := deletion(seen):
        told += step
        seen = drop(seen, step)
        if "finalizer" in step[0]:
            break
    assert told[-1].startswith("remove the finalizer")
    left = {f"{kind}/{name}" for kind, found in seen.children.items() for name in found}
    assert left == {f"{one['kind']}/{one['metadata']['name']}" for one in FOREIGN}


def test_objects_that_pgherd_applied_are_deleted_under_any_name() -> None:
    """A budget whose name format was changed since."""
    told: list[str] = []
    seen = world()
    while step := deletion(seen, pdb_name_format="other-{cluster}"):
        told += step
        seen = drop(seen, step)
        if "finalizer" in step[0]:
            break
    assert "delete PodDisruptionBudget/postgres-acid-demo-pdb" in told


PROTECTED = {"delete_annotation_date_key": "delete-date", "delete_annotation_name_key": "delete-clustername"}


@pytest.mark.parametrize(
    ("annotations", "why"),
    [
        ({}, "the resource lacks the annotation delete-date: '2026-03-02'"),
        ({"delete-date": "2026-03-02"}, "the resource lacks the annotation delete-clustername: 'acid-demo'"),
        (
            {"delete-date": "2026-03-01", "delete-clustername": "acid-demo"},
            "the resource lacks the annotation delete-date: '2026-03-02'",
        ),
        (
            {"delete-date": "2026-03-02", "delete-clustername": "acid-other"},
            "the resource lacks the annotation delete-clustername: 'acid-demo'",
        ),
    ],
    ids=str,
)
@pytest.mark.parametrize("gone", [False, True])
def test_protection(annotations: dict[str, str], why: str, gone: bool) -> None:
    assert deletion(world(**deleted(**annotations)), gone, **PROTECTED) == [f"deletion is held back: {why}"]


def test_protection_met() -> None:
    met = deleted(**{"delete-date": "2026-03-02", "delete-clustername": "acid-demo"})
    assert deletion(world(**met), **PROTECTED) == ["delete StatefulSet/acid-demo", WAY_OUT.format("1 object is")]


def test_a_foreign_finalizer_is_awaited() -> None:
    """With foreground deletion or another finalizer, nothing is created or removed until the resource is gone."""
    going = deleted() | {"finalizers": ["foregroundDeletion"]}
    seen = world(**going)
    assert is_deleting(seen)
    assert deletion(seen) == []
    assert deletion(seen, gone=True) == ["delete StatefulSet/acid-demo", WAY_OUT.format("1 object is")]


def test_a_resource_that_is_gone_has_no_finalizer_to_remove() -> None:
    """The last known version of the resource still has it."""
    assert deletion(replace(world(), children={}), gone=True) == []


def test_other_finalizers_stay() -> None:
    both = deleted()
    both["finalizers"] = ["other.example/keep", *both["finalizers"]]
    seen = replace(world(**both), children={})
    made = plan_tear_down(seen, configuration(), NOW).plan
    (step,) = made.steps
    assert step.patch == {"metadata": {"finalizers": ["other.example/keep"]}}  # type: ignore[attr-defined]
    assert step.resource_version == "5"  # type: ignore[attr-defined]


def test_deletions_name_only_observed_objects() -> None:
    for step in plan_tear_down(world(without=["StatefulSet/acid-demo"]), configuration(), NOW).plan.steps:
        if isinstance(step, Delete):
            assert step.uid == f"uid-of-{step.name}"


def test_deleted_and_kept_objects_are_known_in_advance() -> None:
    seen = world()
    everything = deletion_preview(seen, configuration(), NOW)
    assert everything.goes[:3] == ("StatefulSet/acid-demo", "Pod/acid-demo-0", "Pod/acid-demo-1")
    assert everything.stays == {}
    assert everything.data == "The data on 3 volumes will be lost."
    keeps = {"enable_persistent_volume_claim_deletion": False, "delete_annotation_name_key": "confirm"}
    careful = deletion_preview(seen, configuration(**keeps), NOW)
    reason = "volumes are kept by the configuration"
    assert careful.stays == {f"PersistentVolumeClaim/pgdata-acid-demo-{ordinal}": reason for ordinal in (0, 1, 4)}
    assert careful.data == "Its data is kept on 3 volumes."
    assert careful.blocked is not None
    assert careful.blocked.because == "the resource lacks the annotation confirm: 'acid-demo'"


@pytest.mark.parametrize(
    ("status", "message", "data"),
    [
        (
            "True",
            "any point in time since 2026-03-01T10:00:00Z can be restored",
            "3 volumes with its data will be deleted. A new cluster can be restored from the archive.",
        ),
        ("False", "the first base backup is not finished", "The data on 3 volumes will be lost."),
    ],
)
def test_the_archive_is_listed_as_kept(status: str, message: str, data: str) -> None:
    seen = world()
    assert seen.resource is not None
    condition = {"type": "BackedUp", "status": status, "message": message, "lastTransitionTime": "2026-03-01T10:00:00Z"}
    told = msgspec.structs.replace(seen.resource, status=msgspec.Raw(msgspec.json.encode({"conditions": [condition]})))
    outlook = deletion_preview(replace(seen, resource=told), configuration(), NOW)
    assert outlook.stays == {"archive": message}
    assert outlook.data == data


def test_unreadable_volumes_are_not_reported_as_absent() -> None:
    seen = world()
    children = {kind: views for kind, views in seen.children.items() if kind != "PersistentVolumeClaim"}
    blind = replace(seen, children=children, unread={"PersistentVolumeClaim": "claims may not be listed"})
    told = deletion_preview(blind, configuration(), NOW).data
    assert told == "Its data may be lost: its volumes cannot be listed (claims may not be listed)."
