"""Keeps a standby cluster from being promoted while its hibernated source may have WAL that it lacks.

Such a source is silent, but not lost: its commits are on its volumes, and waking it delivers them. The operator knows
this only of a source that it manages.

Invariant: the hold lasts until the woken source has a leader. Until its pod runs, that source is still silent.
"""

from __future__ import annotations

from pgherd.facts.observed import Observed
from pgherd.plan.leadership.replay_stop import requested_stop


def lacks_hibernated_wal(observed: Observed) -> str:
    """Return why a promotion may leave commits behind on the source's volumes; empty if nothing shows that."""
    source, leader = observed.source_cluster, observed.leader
    position, name = source.hibernated_at, source.key.name
    if position is None or leader is None or requested_stop(observed):
        return ""
    if (leader.position or 0) < position.lsn:
        return (
            f"{name} was hibernated with WAL up to {position}, which {leader.name} has not received. {_fix(observed)}"
        )
    if position.lacks_end:
        cause = f"{name} was hibernated, but its primary has not recorded where its commits end"
        return f"{cause}, so {leader.name} may lack some. {_fix(observed)}"
    return ""


def _fix(observed: Observed) -> str:
    own, (namespace, name) = observed.key.name, observed.source_cluster.key
    service, dot, place = observed.source_cluster.name.partition(".")
    # The replicas stop before the primary's last commits.
    follow = f" and pgherd set {own} standby.standby_host={name}{dot}{place}" if service != name else ""
    return (
        f"To fix: pgherd wake {name} -n {namespace}{follow}, wait until {own} streams from its primary, hibernate "
        f"{name} again, and run pgherd promote {own}; with --force, that command accepts the loss"
    )
