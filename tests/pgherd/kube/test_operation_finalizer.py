"""The finalizer of an upgrade or a restore, which orders its deletion and its point of no return."""

from __future__ import annotations

import pytest

from pgherd.act import operations
from pgherd.api.crd import crds
from pgherd.api.operation import FINALIZER, KIND
from pgherd.controllers.registration import register
from pgherd.errors import Conflict
from pgherd.kube.resources import POSTGRES_OPERATIONS
from pgherd.plan.operations.steps import ProtectOperation
from tests.pgherd.kube.conftest import new_namespace
from tests.support.kube.operation_objects import operation

pytestmark = pytest.mark.system


@pytest.fixture
def real_server():
    return "kubernetes_server"


async def created(kube):
    await register(kube, crds())
    manifest = operation("Restore", at="latest") | {"metadata": {"namespace": await new_namespace(kube), "name": "a"}}
    made = await kube.create(POSTGRES_OPERATIONS, manifest)
    return POSTGRES_OPERATIONS.at(made.metadata.namespace, "a"), made


def entering(stage, seen):
    return ProtectOperation(
        reason="",
        kind=KIND,
        namespace=seen.metadata.namespace,
        name=seen.metadata.name,
        patch={"status": {"phase": "Running", "stage": stage}},
        what="",
        resource_version=seen.metadata.resource_version,
        subresource="status",
        finalizers=(FINALIZER,),
    )


async def test_a_deletion_that_the_plan_has_not_seen_prevents_the_switch(kube):
    ref, new = await created(kube)
    await operations.write(kube, entering("Preparing", new))
    seen = await kube.get(ref)
    await kube.delete(ref)
    with pytest.raises(Conflict):
        await operations.write(kube, entering("Switching", seen))
    deleted = await kube.get(ref)
    assert (deleted.metadata.deleting, deleted.stage) == (True, "Preparing")


async def test_only_a_deleted_operation_is_released_when_its_cluster_is_gone(kube):
    ref, new = await created(kube)
    await operations.write(kube, entering("Preparing", new))
    await operations.release_orphans(kube, [await kube.get(ref)])
    await kube.delete(ref)
    await operations.release_orphans(kube, [await kube.get(ref)])
    assert await kube.find(ref) is None


async def test_an_operation_runs_without_the_permission_to_protect_it(local, local_kube, caplog):
    ref, new = await created(local_kube)
    local.faults.add("status", verb="patch", resource=POSTGRES_OPERATIONS.name, code=403, times=1)
    await operations.write(local_kube, entering("Preparing", new))
    written = await local_kube.get(ref)
    assert (written.metadata.finalizers, written.stage) == ((), "Preparing")
    assert "cannot complete if it is deleted" in caplog.text
