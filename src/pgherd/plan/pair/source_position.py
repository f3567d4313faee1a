"""Copies the position of a stopped source to the standby's manifest, where it outlives a deletion of that source.

A standby that is stopped itself has no Patroni that could store a record.

Invariant: the note lasts until the source shows that it runs again, or this cluster is promoted.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.facts.members import MemberRole
from pgherd.facts.observed import Observed
from pgherd.plan.annotate import annotate_cluster
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import PatchObject, Step
from pgjobs.keys import SOURCE_HIBERNATED_AT, UNKNOWN_WAL_END


class StoreSourcePosition(PatchObject):
    """Write or clear the annotation with the position of the stopped source."""

    @property
    def is_routine(self) -> bool:
        return True


def plan_source_position(cluster: Cluster) -> Iterator[Step]:
    """Store the position of a source that stops, until this cluster streams again or is promoted."""
    observed = cluster.observed
    stored = observed.resource.metadata.annotations.get(SOURCE_HIBERNATED_AT, "") if observed.resource else ""
    if (text := _to_store(observed, stored)) != stored:
        reason = "the source's position must outlive the source" if text else "the source's position is outdated"
        yield annotate_cluster(observed, {SOURCE_HIBERNATED_AT: text or None}, reason, StoreSourcePosition)


def _to_store(observed: Observed, stored: str) -> str:
    source, leader = observed.source_cluster, observed.leader
    if leader is not None and leader.member is not None and leader.member.role is MemberRole.LEADER:
        return ""
    position = source.stopped_at
    if position is not None and position.lacks_end:
        # The position of a primary that still runs would change in each pass.
        return f"{0 if source.running_member else position.lsn} {UNKNOWN_WAL_END}"
    if position is not None and not source.running_member:
        return str(position.lsn)
    streams = leader is not None and leader.status is not None and leader.status.streams
    return "" if streams and position is None else stored
