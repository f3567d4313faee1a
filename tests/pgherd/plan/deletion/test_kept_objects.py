"""Objects that the configuration keeps have no owner that is deleted with the cluster."""

from __future__ import annotations

from typing import Any

from pgherd.plan.steps import PatchObject
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.plan.life import Life
from tests.pgherd.plan.worlds import LEADER, REPLICA, plan

OWNED = {"enable_owner_references": True, "enable_finalizers": True, "enable_last_copy_deletion": True}
KEPT = {**OWNED, "enable_secrets_deletion": False, "enable_persistent_volume_claim_deletion": False}

CLUSTER = {"apiVersion": "acid.zalan.do/v1", "kind": "postgresql", "name": "acid-demo", "uid": "1", "controller": True}
PARENT = {"apiVersion": "example.org/v1", "kind": "Shop", "name": "shop", "uid": "2"}
STATEFULSET = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "acid-demo", "uid": "3"}
UNRELATED = {"apiVersion": "example.org/v1", "kind": "Vault", "name": "acid-demo", "uid": "4"}


def are_owned(life: Life) -> set[bool]:
    return {bool(secret.metadata.owner_references) for secret in life.world.observed.children["Secret"].values()}


def owned_cluster() -> Life:
    life = Life.begin(OWNED, users={"departed": []})
    life.settle()
    life.change(users={})
    life.settle()
    assert are_owned(life) == {True}
    return life


def test_new_secrets_get_no_owner() -> None:
    life = Life.begin(KEPT, enableConnectionPooler=True)
    life.reconcile()
    assert are_owned(life) == {False}


def test_by_default_secrets_lose_their_owner() -> None:
    life = owned_cluster()
    life.world.config = configuration(**{**OWNED, "enable_last_copy_deletion": False})
    life.settle()
    assert are_owned(life) == {False}


def test_existing_secrets_lose_their_owner() -> None:
    life = owned_cluster()
    life.world.config = configuration(**KEPT)
    life.settle()
    assert are_owned(life) == {False}


def test_a_deletion_that_has_begun_removes_the_owner_before_the_finalizer() -> None:
    life = owned_cluster()
    life.world.config = configuration(**KEPT)
    life.delete()
    life.reconcile()
    assert are_owned(life) == {False}
    assert life.resource.metadata.finalizers


def patches(kind: str, name: str, owners: list[Any], options: dict[str, Any]) -> list[Any]:
    """Return the patches of an object that another operator has written."""
    metadata = {"name": name, "labels": {"cluster-name": "acid-demo"}, "ownerReferences": owners}
    child = {"apiVersion": "v1", "kind": kind, "metadata": metadata}
    made = plan([LEADER, REPLICA], options=options, extra=[child], metadata={"ownerReferences": [PARENT]})
    return [step.patch for step in made.steps if isinstance(step, PatchObject) and step.name == name]


def test_only_the_owners_that_go_with_the_cluster_are_removed() -> None:
    secret = "Secret", "departed.acid-demo.credentials.postgresql.acid.zalan.do"
    assert patches(*secret, [PARENT, CLUSTER, UNRELATED], KEPT) == [{"metadata": {"ownerReferences": [UNRELATED]}}]
    assert patches(*secret, [UNRELATED], KEPT) == []
    assert patches(*secret, [CLUSTER], OWNED) == []
    assert patches("Secret", "labeled-by-a-user", [CLUSTER], KEPT) == []


def test_the_claim_of_a_removed_member_loses_the_statefulset() -> None:
    """Kubernetes updates only the claims of existing pods."""
    claim = "PersistentVolumeClaim", "pgdata-acid-demo-2"
    options = {**KEPT, "persistent_volume_claim_retention_policy": {"when_deleted": "delete"}}
    assert patches(*claim, [STATEFULSET], options) == [{"metadata": {"ownerReferences": []}}]
    assert patches(*claim, [STATEFULSET, UNRELATED], options) == [{"metadata": {"ownerReferences": [UNRELATED]}}]
    assert patches(*claim, [STATEFULSET], OWNED) == []
