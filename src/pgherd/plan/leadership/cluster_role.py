"""Promotes a standby cluster, or demotes a cluster to a standby (spec lifecycle 7.4).

Invariant: at most one of two clusters with the same data accepts writes, and neither discards a row that the other
lacks.

* ``spec.standby`` was removed: the cluster is promoted once its source no longer accepts writes and all of its WAL has
  arrived. A source that is unreachable and sends no WAL counts as gone.
* ``spec.standby`` was added: the new source must be a caught-up replica of this cluster. Patroni shuts PostgreSQL down
  cleanly, which sends it the remaining WAL.

If the change is blocked, the message names the command that forces it (:mod:`pgherd.plan.operations.cluster_role`).

The operator does not edit both manifests, because users own them. It cannot fence the source, which often runs in
another Kubernetes.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from pgherd.desired.context import Context
from pgherd.desired.patroni.standby_section import SECTION, standby_change
from pgherd.facts.members import PatroniCluster
from pgherd.facts.minor_versions import data_writer, older_members
from pgherd.facts.observed import Observed
from pgherd.facts.source import SourceServer
from pgherd.facts.unknown import Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.managed_keys import dropped_keys
from pgherd.plan.leadership.candidates import maximum_lag
from pgherd.plan.leadership.promised_data import lacks_promised_data
from pgherd.plan.leadership.replay_stop import passes_stop, requested_stop
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import ChangeClusterRole, Step, Wait
from pgjobs.older_servers import promotion_refusal

RECHECK = 5.0


@dataclass(frozen=True)
class RoleChange:
    """A promotion or demotion with its Patroni ``patch``. ``host`` is the old or new source; empty for an archive."""

    promotes: bool
    host: str
    port: int
    patch: dict[str, Any]


def role_change(observed: Observed, context: Context) -> RoleChange | None:
    """Return the change that the manifest requires; None if there is none or Patroni is unreachable."""
    patroni = observed.patroni
    if not isinstance(patroni, PatroniCluster) or isinstance(patroni.dynamic, Unknown) or not patroni.dynamic:
        return None
    patch = standby_change(context, patroni.dynamic, dropped_keys(observed, context).settings)
    present = patroni.dynamic.get(SECTION)
    if SECTION not in patch or (present and patch[SECTION] is not None):
        return None
    source = patch[SECTION] or present or {}
    return RoleChange(patch[SECTION] is None, source.get("host") or "", int(source.get("port") or 5432), patch)


def plan_cluster_role(cluster: Cluster, change: RoleChange) -> Iterator[Step | Blocked]:
    """Change the role of the cluster, or report why that is not safe yet."""
    objection = _promotion(cluster, change) if change.promotes else _demotion(cluster, change)
    if objection:
        what = "the promotion" if change.promotes else f"following {_name(cluster, change)}"
        yield Blocked(what, objection, seconds=RECHECK, needs_user=_needs_user(cluster, change))
        return
    reason = "spec.standby was removed from the manifest" if change.promotes else "spec.standby asks for it"
    yield change_step(cluster, change, reason)
    yield Wait(reason="the role of the cluster changes", seconds=RECHECK)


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
    """Return the source's cluster name, or else its host."""
    return cluster.observed.source_cluster.name or change.host


def _needs_user(cluster: Cluster, change: RoleChange) -> bool:
    """True if the change would be refused even after the other cluster has taken its new role."""
    observed = cluster.observed
    if not change.promotes:
        return bool(cannot_follow(cluster, change))
    is_older = observed.leader is not None and observed.leader.name in older_members(observed)
    return is_older or bool(lacks_promised_data(observed))


def _promotion(cluster: Cluster, change: RoleChange) -> str:
    """Return why the standby cluster must not be promoted yet; empty if it may."""
    leader, source, name = cluster.observed.leader, cluster.observed.source, _name(cluster, change)
    if leader is None or not leader.is_healthy:
        return "the standby cluster has no healthy leader"
    if obstacle := passes_stop(cluster.observed, is_forced=False) or lacks_promised_data(cluster.observed):
        return obstacle
    server, writer = older_members(cluster.observed).get(leader.name), data_writer(cluster.observed)
    if server and writer:
        return promotion_refusal(cluster.observed.key.name, server, writer)
    if not change.host:
        return ""
    anyway = f"pgherd promote {cluster.observed.key.name} --force skips this check"
    if isinstance(source, Unknown):
        if leader.status is None:
            return f"{leader.name} does not say whether {name} still sends WAL"
        if not leader.status.streams:
            return ""
        return f"{name} still sends WAL and may still accept writes ({source.reason}). Stop it; {anyway}"
    if source.accepts_writes:
        return f"{name} accepts writes, so the clusters would diverge. Stop it, or make it a standby; {anyway}"
    is_behind = source.ahead > 0 and not requested_stop(cluster.observed)
    return f"{source.ahead} bytes of WAL have not arrived from {name}" if is_behind else ""


def cannot_follow(cluster: Cluster, change: RoleChange) -> str:
    """Return why not even a forced demotion can work; empty if it can, or if the source does not answer.

    A rewind discards rows, but not a timeline. PostgreSQL would find that timeline in this cluster's archive, take it
    for the newest one, and never start again.
    """
    source, name = cluster.observed.source, _name(cluster, change)
    fix = "To fix: save the rows that you need, delete this cluster with its volumes, and recreate it as a standby"
    if isinstance(source, SourceServer) and not source.same_data:
        return f"{name} has the data of another cluster. {fix}"
    if isinstance(source, SourceServer) and source.competing_timeline:
        return f"this cluster accepts writes on a timeline that {name} has never followed. {fix}"
    return ""


def _demotion(cluster: Cluster, change: RoleChange) -> str:
    """Return why the cluster must not be demoted yet; empty if it may."""
    leader, source, name = cluster.observed.leader, cluster.observed.source, _name(cluster, change)
    if leader is None or not leader.is_healthy:
        return "there is no healthy primary"
    if not change.host:
        return "a writable cluster can only become a standby of a host that replicates from it, not of an archive"
    if not isinstance(source, SourceServer):
        return f"cannot verify that {name} replicates from this cluster ({source.reason})"
    if obstacle := cannot_follow(cluster, change):
        return obstacle
    if source.accepts_writes:
        return (
            f"{name} also accepts writes, so this cluster's writes since they diverged would be lost. "
            f"pgherd demote {cluster.observed.key.name} --force discards them"
        )
    patroni = cluster.observed.patroni
    limit = maximum_lag(patroni.dynamic) if isinstance(patroni, PatroniCluster) else 0
    return f"{name} is {-source.ahead} bytes of WAL behind" if -source.ahead > limit else ""
