"""Keeps the last member of a stopping cluster running until the consumers of its WAL have reconnected.

A server that shuts down sends all its WAL, but only over the streams that it has. The switchover before a hibernation
or a deletion ends those streams, and the new primary accepts writes before they return. A standby cluster would lack
these commits, and its promotion would lose them.

Invariant: a consumer is recorded before the step that ends its stream. The wait for it ends after ``PATIENCE``, because
it may be gone for good. A stream does not prove that the last WAL has arrived, so a promotion compares positions
(:mod:`pgherd.plan.pair.right_to_write`).
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime

import msgspec
from msgspec.structs import replace

from pgherd.facts.consumers import Consumers, connected_consumers, recorded_consumers
from pgherd.facts.observed import Observed
from pgherd.plan.annotate import annotate
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import PatchObject, Step, Wait
from pgjobs.keys import WAL_CONSUMERS

PATIENCE = 60
"""Seconds. By default, PostgreSQL reconnects within five."""
RECHECK = 1.0
"""Seconds. A new stream causes no event."""


def plan_consumers(cluster: Cluster) -> Iterator[PatchObject]:
    """Record the consumers while the cluster stops, and remove the record when it starts again."""
    observed, statefulset = cluster.observed, cluster.observed.statefulset
    if not cluster.stops:
        yield from _write(observed, Consumers(), "the cluster is not stopped")
    elif statefulset is not None and statefulset.spec.replicas:
        yield from record_consumers(observed)


def record_consumers(observed: Observed) -> Iterator[PatchObject]:
    """Add the leader's present consumers to the record. Those of a replica could not return, because it stops first."""
    record = _with_present(observed)
    yield from _write(observed, record, _why(record.names))


def await_consumers(observed: Observed, now: datetime) -> Iterator[Step]:
    """Yield what must happen before the leader may stop; nothing once it may."""
    record, seconds = _with_present(observed), int(now.timestamp())
    missing = record.names - connected_consumers(observed, "streaming")
    since = record.waits_since or seconds
    # Without the claim, the wait would have no beginning, and so no end.
    if missing and 0 in observed.volumes.retained and 0 <= seconds - since < PATIENCE:
        yield from _write(observed, replace(record, waits_since=since), "the wait begins")
        yield Wait(reason=_why(missing), seconds=RECHECK)


def _with_present(observed: Observed) -> Consumers:
    record = recorded_consumers(observed)
    # Between two timelines, a connection is in the state "startup" again.
    return replace(record, names=record.names | connected_consumers(observed, "startup", "catchup", "streaming"))


def _why(names: frozenset[str]) -> str:
    return f"the last member waits up to {PATIENCE} s until it streams to {', '.join(sorted(names))}"


def _write(observed: Observed, record: Consumers, reason: str) -> Iterator[PatchObject]:
    claim = observed.volumes.retained.get(0)
    if claim is None or record == recorded_consumers(observed):
        return
    text = msgspec.json.encode(record, order="deterministic").decode() if record.names else None
    what = f"{'record' if text else 'remove the record of'} standby clusters and subscribers"
    yield annotate(claim, {WAL_CONSUMERS: text}, reason, what)
