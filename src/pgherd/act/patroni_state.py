"""Changes Patroni's state in Kubernetes objects. :mod:`pgherd.act.etcd` changes it in etcd."""

from __future__ import annotations

from contextlib import suppress

from pgherd.errors import NotFound
from pgherd.kube.client import Kube
from pgherd.kube.resources import resource_of
from pgherd.plan.steps import Manifest
from pgherd.plan.store_steps import ReleaseLock


async def release_lock(kube: Kube, step: ReleaseLock, *, urgent: bool = False) -> None:
    """Remove the holder from the lock's object, unless that is gone. Raises Conflict if it has changed."""
    target = step.lock.stored_in
    patch: Manifest = {"metadata": {"annotations": {"leader": None}}}
    if step.removes_address:
        patch["subsets"] = []
    with suppress(NotFound):
        ref = resource_of(target.kind).at(step.namespace, target.name)
        await kube.patch(ref, patch, version=target.resource_version, urgent=urgent)
