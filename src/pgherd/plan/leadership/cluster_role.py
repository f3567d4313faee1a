"""A standby cluster is promoted, and a cluster that takes writes becomes a standby of another (spec lifecycle 7.4).

Invariant: of two clusters with the same data one takes writes at most, and neither gives up a row that the other lacks.

* ``spec.standby`` has left the manifest: the cluster is promoted once its source takes no writes any more, and all that
  the source wrote has arrived. A source that does not answer and sends nothing counts as gone.
* ``spec.standby`` has come: the cluster follows a server that follows it closely, and no other. Patroni stops
  PostgreSQL in order, which sends the other side the rest.

What holds this back is said with the command that does it all the same (:mod:`pgherd.plan.operations.cluster_role`).
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from pgherd.desired.context import Context
from pgherd.desired.patroni.standby_section import SECTION, standby_change
from pgherd.facts.members import PatroniCluster
from pgherd.facts.observed import Observed
from pgherd.facts.source import SourceServer
from pgherd.facts.unknown import Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.managed_keys import dropped_keys
from pgherd.plan.leadership.candidates import maximum_lag
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import ChangeClusterRole, Step, Wait

LOOK_AGAIN = 5.0


@dataclass(frozen=True)
class RoleChange:
    """``host``: of the source that is left or will be followed; empty for an archive. ``patch`` tells Patroni."""

    promotes: bool
    host: str
    port: int
    patch: dict[str, Any]


def role_change(observed: Observed, context: Context) -> RoleChange | None:
    """What the manifest asks for; None when the cluster has the role that it shall have, or Patroni is silent."""
    patroni = observed.patroni
    if not isinstance(patroni, PatroniCluster) or isinstance(patroni.dynamic, Unknown) or not patroni.dynamic:
        return None
    patch = standby_change(context, patroni.dynamic, dropped_keys(observed, context).settings)
    present = patroni.dynamic.get(SECTION)
    if SECTION not in patch or (present and patch[SECTION] is not None):
        return None
    source = patch[SECTION] or present or {}
    return RoleChange(patch[SECTION] is None, source.get("host") or "", int(source.get("port") or 5432), patch)


def plan_cluster_role(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Tell Patroni, or say what stands in the way."""
    change = role_change(cluster.observed, cluster.context)
    if change is None:
        return
    objection = _promotion(cluster, change) if change.promotes else _demotion(cluster, change)
    if objection:
        what = "the promotion" if change.promotes else f"following {_name(cluster, change)}"
        yield Blocked(what, objection, seconds=LOOK_AGAIN)
        return
    reason = "spec.standby has left the manifest" if change.promotes else "spec.standby asks for it"
    yield change_step(cluster, change, reason)
    yield Wait(reason="the role of the cluster changes", seconds=LOOK_AGAIN)


def change_step(cluster: Cluster, change: RoleChange, reason: str) -> ChangeClusterRole:
    """The step that has Patroni change the role."""
    return ChangeClusterRole(
        reason=reason,
        cluster=cluster.observed.key.name,
        patch=change.patch,
        addresses=tuple(instance.address for instance in cluster.observed.instances if instance.running),
        follows="" if change.promotes else _name(cluster, change) or "an archive",
    )


def _name(cluster: Cluster, change: RoleChange) -> str:
    """The source as a person knows it."""
    return cluster.observed.source_cluster.name or change.host


def _promotion(cluster: Cluster, change: RoleChange) -> str:
    """Why the standby must not take writes yet; empty when it may."""
    leader, source, name = cluster.observed.leader, cluster.observed.source, _name(cluster, change)
    if leader is None or not leader.is_healthy:
        return "no healthy member leads the standby cluster"
    if not change.host:
        return ""
    anyway = f"pgherd promote {cluster.observed.key.name} --force does not ask"
    if isinstance(source, Unknown):
        if leader.status is None:
            return f"{leader.name} does not say whether {name} still sends WAL"
        if not leader.status.streams:
            return ""
        return f"{name} still sends WAL, and does not say whether it takes writes ({source.reason}). Stop it; {anyway}"
    if source.takes_writes:
        return f"{name} takes writes, and both would go on apart. Stop it, or make it a standby; {anyway}"
    return f"{source.ahead} bytes of WAL have not arrived from {name}" if source.ahead > 0 else ""


def _demotion(cluster: Cluster, change: RoleChange) -> str:
    """Why the cluster must not give up its writes; empty when it may."""
    leader, source, name = cluster.observed.leader, cluster.observed.source, _name(cluster, change)
    if leader is None or not leader.is_healthy:
        return "there is no healthy primary"
    if not change.host:
        return "a cluster that takes writes can become a standby of a host that follows it, and not of an archive"
    if not isinstance(source, SourceServer):
        return f"{name} does not say whether it follows this cluster ({source.reason})"
    if not source.same_data:
        return f"{name} has the data of another cluster. Delete this one, and make it anew as a standby"
    if source.takes_writes:
        return (
            f"{name} takes writes itself, so what was written here since they parted would be lost. "
            f"pgherd demote {cluster.observed.key.name} --force gives that up"
        )
    patroni = cluster.observed.patroni
    limit = maximum_lag(patroni.dynamic) if isinstance(patroni, PatroniCluster) else 0
    return f"{name} is {-source.ahead} bytes of WAL behind" if -source.ahead > limit else ""
