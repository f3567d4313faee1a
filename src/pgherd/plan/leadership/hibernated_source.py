"""Keeps a standby cluster from being promoted while its hibernated source may have WAL that it lacks.

Such a source is silent, but not lost: its commits are on its volumes, and waking it delivers them. The operator knows
this only of a source that it manages. It copies the source's position to the standby's manifest, where that outlives
a deletion of the source. A source with ``numberOfInstances: 0`` counts as hibernated.

Invariant: the hold lasts until the woken source shows that it runs.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass

from pgherd.facts.members import MemberRole
from pgherd.facts.observed import Observed
from pgherd.facts.patroni_state import LeaderPosition
from pgherd.plan.cluster import Cluster
from pgherd.plan.leadership.replay_stop import requested_stop
from pgherd.plan.steps import PatchObject, Step
from pgjobs.keys import SOURCE_HIBERNATED_AT, UNKNOWN_WAL_END

_POSITION = re.compile(r"[0-9]{1,20}")


@dataclass(frozen=True, kw_only=True)
class StoreSourcePosition(PatchObject):
    """Write or clear the annotation with the position of the hibernated source."""

    kind: str = "postgresql"
    what: str = f"note {SOURCE_HIBERNATED_AT}"

    @property
    def is_routine(self) -> bool:
        return True


def plan_source_position(cluster: Cluster) -> Iterator[Step]:
    """Store the position of a source that hibernates, until this cluster streams again or is promoted."""
    observed = cluster.observed
    text = _to_store(observed)
    if text != _stored_text(observed):
        yield StoreSourcePosition(
            reason="the source's position must outlive the source" if text else "the source's position is outdated",
            namespace=observed.key.namespace,
            name=observed.key.name,
            patch={"metadata": {"annotations": {SOURCE_HIBERNATED_AT: text or None}}},
        )


def lacks_hibernated_wal(observed: Observed) -> str:
    """Return why a promotion may leave commits behind on the source's volumes; empty if nothing shows that."""
    source, leader = observed.source_cluster, observed.leader
    position, name = source.hibernated_at or _stored(observed), source.key.name or "its source"
    if position is None or leader is None or requested_stop(observed):
        return ""
    stopped = "scaled to zero" if source.is_scaled_to_zero else "hibernated"
    if position.lacks_end:
        cause = f"{name} was {stopped}, but its primary has not recorded where its commits end"
        return f"{cause}, so {leader.name} may lack some. {_fix(observed)}"
    if (leader.position or 0) < position.lsn:
        cause = f"{name} was {stopped} with WAL up to {position}, which {leader.name} has not received"
        return f"{cause}. {_fix(observed)}"
    return ""


def _to_store(observed: Observed) -> str:
    source, leader = observed.source_cluster, observed.leader
    if leader is not None and leader.member is not None and leader.member.role is MemberRole.LEADER:
        return ""
    position = source.hibernated_at
    if position is not None and position.lacks_end:
        # The position of a primary that still runs would change in each pass.
        return f"{0 if source.running_member else position.lsn} {UNKNOWN_WAL_END}"
    if position is not None and not source.running_member:
        return str(position.lsn)
    streams = leader is not None and leader.status is not None and leader.status.streams
    return "" if streams and position is None else _stored_text(observed)


def _stored_text(observed: Observed) -> str:
    return observed.resource.metadata.annotations.get(SOURCE_HIBERNATED_AT, "") if observed.resource else ""


def _stored(observed: Observed) -> LeaderPosition | None:
    """Parse the annotation. Any text but a plain position leaves the end of the source's commits unknown."""
    text = _stored_text(observed)
    if _POSITION.fullmatch(text):
        return LeaderPosition(int(text))
    return LeaderPosition(0, lacks_end=True) if text else None


def _fix(observed: Observed) -> str:
    own, (namespace, name) = observed.key.name, observed.source_cluster.key
    if observed.source_cluster.hibernated_at is None:
        return (
            "That cluster is now deleted or lost. To fix: restore it from its volumes or its archive, which pgherd "
            f"backups SOURCE --deleted lists, and use it instead of {own}; "
            f"pgherd promote {own} --force accepts the loss"
        )
    service, dot, place = observed.source_cluster.name.partition(".")
    # The replicas stop before the primary's last commits.
    follow = f" and pgherd set {own} standby.standby_host={name}{dot}{place}" if service != name else ""
    start = f"scale {name} 1" if observed.source_cluster.is_scaled_to_zero else f"wake {name}"
    return (
        f"To fix: pgherd {start} -n {namespace}{follow}, wait until {own} streams from its primary, hibernate "
        f"{name} again, and run pgherd promote {own}; with --force, that command accepts the loss"
    )
