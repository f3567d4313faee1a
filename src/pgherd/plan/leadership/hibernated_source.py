"""Keeps a standby cluster from being promoted while its hibernated source has WAL that it lacks.

Such a source is silent, but not lost: its commits are on its volumes, and waking it delivers them. The operator knows
this only of a source that it manages.

Invariant: the hold lasts until the woken source has a leader. Until its pod runs, that source is still silent.
"""

from __future__ import annotations

from pgherd.facts.observed import Observed
from pgherd.plan.leadership.replay_stop import requested_stop


def lacks_hibernated_wal(observed: Observed) -> str:
    """Return why a promotion would leave commits behind on the source's volumes; empty if nothing shows that."""
    source, leader = observed.source_cluster, observed.leader
    if source.hibernated_at is None or leader is None or requested_stop(observed):
        return ""
    if (leader.position or 0) >= source.hibernated_at.lsn:
        return ""
    own, (namespace, name) = observed.key.name, source.key
    return (
        f"{name} was hibernated with WAL up to {source.hibernated_at}, which {leader.name} has not received. To fix: "
        f"pgherd wake {name} -n {namespace}, wait until {own} streams from its primary, and hibernate it again; "
        f"pgherd promote {own} --force accepts the loss"
    )
