"""Keeps the last member of a stopping cluster running until the consumers of its WAL have reconnected.

A server that shuts down sends all its WAL, but only over the streams that it has. The switchover before a hibernation
or a deletion ends those streams, and the new primary accepts writes before they return. A standby cluster would lack
these commits, and its promotion would lose them.

Invariant: a consumer is recorded before the step that ends its stream. The wait for it ends after ``PATIENCE``, because
it may be gone for good. The record then says that it was missing, and stays until the cluster starts again.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime

import msgspec
from msgspec.structs import replace

from pgherd.facts.consumers import Consumers, consumers_of, recorded_consumers
from pgherd.facts.observed import Observed
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import PatchObject, Step, Wait
from pgjobs.keys import WAL_CONSUMERS

PATIENCE = 60
"""Seconds. By default, PostgreSQL reconnects within five."""
RECHECK = 1.0
"""Seconds. A new stream causes no event."""


def plan_consumers(cluster: Cluster) -> Iterator[PatchObject]:
    """Record the consumers while a hibernation is under way, and remove the record after it."""
    observed, statefulset = cluster.observed, cluster.observed.statefulset
    if not cluster.postgresql.spec.hibernated:
        yield from _write(observed, Consumers(), "the cluster is not hibernated")
    elif statefulset is not None and statefulset.spec.replicas:
        yield from record_consumers(observed)


def record_consumers(observed: Observed) -> Iterator[PatchObject]:
    """Add the present consumers of all members to the record."""
    record = recorded_consumers(observed)
    present = (consumers_of(observed, one, "catchup", "streaming") for one in observed.instances)
    yield from _write(observed, replace(record, names=record.names.union(*present)), "they need the last commits")


def await_consumers(observed: Observed, now: datetime) -> Iterator[Step]:
    """Yield what must happen before the leader may stop; nothing once it may."""
    record, leader, seconds = recorded_consumers(observed), observed.leader, int(now.timestamp())
    missing = record.names if leader is None else record.names - consumers_of(observed, leader, "streaming")
    names = ", ".join(sorted(missing))
    if missing != record.missing:
        changed = replace(record, missing=missing, waits_since=record.waits_since or seconds)
        yield from _write(observed, changed, f"not streaming: {names}" if missing else "all of them stream")
        yield Wait(reason="the consumers of the WAL are recorded before the last member stops", seconds=RECHECK)
    elif missing and 0 <= seconds - (record.waits_since or 0) < PATIENCE:
        yield Wait(reason=f"{names} may reconnect within {PATIENCE} s, to get the last commits", seconds=RECHECK)


def _write(observed: Observed, record: Consumers, reason: str) -> Iterator[PatchObject]:
    claim = observed.volumes.retained.get(0)
    if claim is None or record == recorded_consumers(observed):
        return
    text = msgspec.json.encode(record, order="deterministic").decode() if record.names else None
    yield PatchObject(
        reason=reason,
        kind="PersistentVolumeClaim",
        namespace=claim.metadata.namespace,
        name=claim.metadata.name,
        patch={"metadata": {"annotations": {WAL_CONSUMERS: text}}},
        what="record the consumers of the WAL" if text else "remove the record of the WAL's consumers",
        uid=claim.metadata.uid,
    )
