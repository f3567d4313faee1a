"""Event streams, one object per application, where their CRD is installed (spec objects 13, spec lifecycle 4.12)."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.streams.event_streams import desired_event_streams
from pgherd.desired.streams.replication import slot_name
from pgherd.plan.apply import plan_apply
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.publications import in_order
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step


def plan_event_streams(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Reconcile the event streams. If the operator cannot list them, report ``spec.streams`` as blocked."""
    if reason := cluster.observed.unread.get("FabricEventStream"):
        if cluster.postgresql.spec.streams:
            yield Blocked("spec.streams", f"FabricEventStream objects cannot be read: {reason}")
        return
    if not cluster.context.event_streams_installed:
        return
    ctx, catalogs = cluster.context, cluster.observed.catalogs
    waiting = {
        stream.application_id
        for stream in cluster.postgresql.spec.streams or ()
        if not in_order(ctx, catalogs, stream.database, slot_name(stream.database, stream.application_id))
    }
    for manifest in desired_event_streams(cluster.context):
        if manifest["spec"]["applicationId"] not in waiting:
            yield from plan_apply(cluster, manifest)
