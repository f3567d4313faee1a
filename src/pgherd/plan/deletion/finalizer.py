"""Manages the finalizer, which lets the operator clean up after a deletion during its downtime
(spec lifecycle W-08)."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.plan.cluster import Cluster
from pgherd.plan.deletion.tear_down import FINALIZER
from pgherd.plan.operations import transfer
from pgherd.plan.steps import PatchObject, Step
from pgjobs.keys import CLONE_UNTIL


def plan_finalizer(cluster: Cluster) -> Iterator[Step]:
    resource = cluster.observed.resource
    if resource is None:
        return
    present = resource.metadata.finalizers
    # A temporary clone is deleted unattended and must leave nothing behind.
    is_temporary_clone = CLONE_UNTIL in resource.metadata.annotations
    # Only the cluster's pods can drop its slots on the other server.
    transfers = transfer.unfinished(cluster.observed)
    is_enabled = bool(cluster.config.kubernetes.enable_finalizers or transfers) or is_temporary_clone
    if is_enabled == (FINALIZER in present):
        return
    yield PatchObject(
        reason="temporary clone, deleted when it expires"
        if is_temporary_clone
        else f"{transfers[0].metadata.name} needs a cleanup before any deletion"
        if transfers
        else f"enable_finalizers is {'on' if is_enabled else 'off'}",
        kind="postgresql",
        namespace=cluster.observed.key.namespace,
        name=cluster.observed.key.name,
        patch={
            "metadata": {
                "finalizers": [*present, FINALIZER] if is_enabled else [name for name in present if name != FINALIZER]
            }
        },
        what="add the finalizer" if is_enabled else "remove the finalizer",
        resource_version=resource.metadata.resource_version,
    )
