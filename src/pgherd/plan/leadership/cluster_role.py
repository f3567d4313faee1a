"""Promotes a standby cluster, or demotes a cluster to a standby (spec lifecycle 7.4).

:mod:`pgherd.plan.leadership.right_to_write` decides. This module turns its decision into steps, adds the obstacles that
concern only this cluster, and names the cure of each wait.

The operator does not edit both manifests, because users own them. It cannot stop the source, which often runs in
another Kubernetes.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.facts.minor_versions import data_writer, older_members
from pgherd.facts.observed import Observed
from pgherd.facts.replication_reports import replication_fault, timestamp
from pgherd.facts.source import Alive, Silent, SourceCluster, SourceServer
from pgherd.facts.unknown import Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.leadership.candidates import maximum_lag
from pgherd.plan.leadership.hibernated_source import lacks_hibernated_wal
from pgherd.plan.leadership.pair import (
    DURING_PAUSE,
    RoleChange,
    leader_server,
    own_state,
    role_change,
    source_name,
)
from pgherd.plan.leadership.promised_data import lacks_promised_data
from pgherd.plan.leadership.replay_stop import passes_stop
from pgherd.plan.leadership.right_to_write import Action, Decision, decide
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import ChangeClusterRole, Step, StoreWriterRecord, Switchover, Wait
from pgjobs import writer
from pgjobs.older_servers import promotion_refusal
from pgjobs.replication import Cause
from pgjobs.writer import SILENCE, Record

RECHECK = 5.0
_RECREATE = "save the rows that you need, delete this cluster with pgherd delete, and recreate it as a standby"


def plan_cluster_role(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Take the next step toward the manifest's role, or report why that is not safe yet."""
    observed = cluster.observed
    own, change = own_state(observed, cluster.context), role_change(observed, cluster.context)
    if own is None:
        return
    if observed.leader is None or not observed.leader.is_healthy:
        if change is not None:
            yield _blocked(cluster, change, _no_leader(change))
        return
    decision = decide(own, observed.source, int(cluster.now.timestamp()))
    obstacle = _own_obstacle(cluster, change, decision) if change is not None else ""
    if decision.action in (Action.PROMOTE, Action.DEMOTE) and change is not None and decision.record is not None:
        if obstacle:
            yield _blocked(cluster, change, obstacle)
            return
        reason = "spec.standby was removed from the manifest" if change.promotes else "spec.standby asks for it"
        yield change_step(cluster, change, decision.record, reason)
        yield Wait(reason="the role of the cluster changes", seconds=DURING_PAUSE)
    elif decision.action is Action.HAND_OVER and decision.record is not None:
        name = source_name(observed, cluster.context)
        yield record_step(cluster, decision.record, f"{name} asks for it, or has it already", hands_to=name)
    else:
        if decision.record is not None and decision.record != own.record:
            yield record_step(cluster, decision.record, "the other cluster reads it")
        yield from _while_waiting(cluster, change, decision, obstacle)


def change_step(cluster: Cluster, change: RoleChange, record: Record, reason: str) -> ChangeClusterRole:
    """The step that has Patroni change the role."""
    return ChangeClusterRole(
        reason=reason,
        cluster=cluster.observed.key.name,
        patch=change.patch | writer.as_patch(record),
        expects=writer.version(cluster.observed.dynamic),
        addresses=_addresses(cluster.observed),
        follows="" if change.promotes else source_name(cluster.observed, cluster.context) or "an archive",
    )


def record_step(cluster: Cluster, record: Record, reason: str, hands_to: str = "") -> StoreWriterRecord:
    """The step that stores the record, and keeps the role."""
    return StoreWriterRecord(
        reason=reason,
        cluster=cluster.observed.key.name,
        patch=writer.as_patch(record),
        expects=writer.version(cluster.observed.dynamic),
        addresses=_addresses(cluster.observed),
        hands_to=hands_to,
    )


def _addresses(observed: Observed) -> tuple[str, ...]:
    """Return the addresses of the running members.

    The leader comes first, because only the member that gets a patch from etcd acts on it at once.
    """
    return tuple(one.address for one in sorted(observed.instances, key=lambda one: not one.is_leader) if one.running)


def cannot_follow(cluster: Cluster) -> str:
    """Return why not even a forced demotion can work; empty if it can, or if the source does not answer.

    A rewind discards rows, but not a timeline. PostgreSQL would find that timeline in this cluster's archive, take it
    for the newest one, and never start again.
    """
    source, leader = cluster.observed.source, leader_server(cluster.observed)
    if leader is None or not isinstance(source, SourceServer):
        return ""
    name, theirs, ours = source_name(cluster.observed, cluster.context), source.position, leader.position
    if theirs.identifier != ours.identifier:
        return (
            f"{name} has the data of another cluster, or is from before an upgrade or a restore. To fix: remove "
            f"spec.standby to keep this cluster's data. If {name} has the right data instead, {_RECREATE}"
        )
    is_same_timeline = theirs.end._replace(lsn=0) == ours.end._replace(lsn=0)
    if source.accepts_writes and not theirs.descends_from(ours) and (leader.accepts_writes or not is_same_timeline):
        keep = "Without spec.standby, it continues to write" if leader.accepts_writes else "Until then, it keeps them"
        return f"this cluster has written on a timeline that {name} has never followed. To fix: {_RECREATE}. {keep}"
    return ""


def _own_obstacle(cluster: Cluster, change: RoleChange, decision: Decision) -> str:
    """Return what holds the change back, even if the right to write allows it."""
    observed, leader = cluster.observed, cluster.observed.leader
    if change.promotes:
        server, data = older_members(observed).get(leader.name if leader else ""), data_writer(observed)
        too_old = promotion_refusal(observed.key.name, server, data) if server and data else ""
        return passes_stop(observed, is_forced=False) or _lacks_data(observed) or too_old
    if not change.host:
        return "a writable cluster can only become a standby of a host that replicates from it, not of an archive"
    primary, source = leader_server(observed), observed.source
    if decision.action is not Action.DEMOTE or primary is None or not isinstance(source, SourceServer):
        return cannot_follow(cluster)
    # The limit only keeps the pause short.
    lag, name = primary.position.lsn - source.position.lsn, source_name(observed, cluster.context)
    return f"{name} is {lag} bytes of WAL behind" if lag > maximum_lag(observed.dynamic) else ""


def _while_waiting(
    cluster: Cluster, change: RoleChange | None, decision: Decision, obstacle: str
) -> Iterator[Step | Blocked]:
    observed, leader = cluster.observed, cluster.observed.leader
    if decision.action is Action.SWITCH_OVER and leader is not None:
        yield Switchover(
            reason=f"only {decision.member} has this cluster's last commits",
            leader=leader.name,
            candidate=decision.member,
            address=leader.address,
            candidate_address=observed.address_of(decision.member),
        )
    elif decision.action is Action.AWAIT_DEMOTION:
        yield Wait(reason="the role of the cluster changes", seconds=DURING_PAUSE)
    elif decision.action is not Action.KEEP_ROLE and decision.record is not None and change is None:
        yield Blocked("handing over the right to write", _of_standby(cluster, decision.action, decision.record))
    elif change is not None and change.promotes and decision.record is not None:
        yield _blocked(cluster, change, obstacle or _of_standby(cluster, decision.action, decision.record))
    elif change is not None:
        yield _blocked(cluster, change, obstacle or _why_still_primary(cluster, decision.action))


def _blocked(cluster: Cluster, change: RoleChange, because: str) -> Blocked:
    """Report a promotion or demotion that cannot run yet.

    The user is needed if the change would be refused even after the other cluster has taken its new role.
    """
    observed = cluster.observed
    if not change.promotes:
        what = f"following {source_name(observed, cluster.context)}".strip()
        return Blocked(what, because, seconds=RECHECK, needs_user=bool(cannot_follow(cluster)))
    is_older = observed.leader is not None and observed.leader.name in older_members(observed)
    return Blocked("the promotion", because, RECHECK, needs_user=is_older or bool(_lacks_data(observed)))


def _lacks_data(observed: Observed) -> str:
    is_silent = isinstance(observed.source, Silent)
    return lacks_promised_data(observed) or (lacks_hibernated_wal(observed) if is_silent else "")


def _no_leader(change: RoleChange) -> str:
    return "the standby cluster has no healthy leader" if change.promotes else "there is no healthy primary"


def _why_still_primary(cluster: Cluster, action: Action) -> str:
    """Say why a primary keeps its role."""
    source, name = cluster.observed.source, source_name(cluster.observed, cluster.context)
    force = f"pgherd demote {cluster.observed.key.name} --follow {name} --force"
    if isinstance(source, Unknown):
        return f"cannot verify that {name} replicates from this cluster ({source.reason})"
    if action is Action.REFUSE_TO_DISCARD:
        problem = "also accepts writes" if source.accepts_writes else "has commits that this cluster lacks"
        return (
            f"{name} {problem}, so this cluster's writes since they diverged would be lost. "
            f"To fix: save the rows that {name} lacks. Then {force} discards them"
        )
    if action is Action.AWAIT_HANDOVER:
        return f"{name} still claims the right to write. To fix: check its status and its operator"
    if action is Action.AWAIT_FOLLOWER:
        return (
            f"{name} does not stream from this cluster's primary, so it could not take over. "
            f"To fix: repair its stream; its condition Replicating names the cause"
        )
    return "the primary does not answer the operator"


def _of_standby(cluster: Cluster, action: Action, record: Record) -> str:
    """Say why a standby neither takes nor hands over the right to write."""
    observed, source = cluster.observed, cluster.observed.source
    own, name = observed.key.name, source_name(observed, cluster.context) or "the source"
    anyway = f"pgherd promote {own} --force skips this check"
    if action is Action.AWAIT_LEADER:
        return f"the standby leader does not answer the operator. To fix: check the superuser's Secret; {anyway}"
    if action is Action.AWAIT_WITNESSES or (action is Action.AWAIT_WAL and _lacks_own_end(observed, record)):
        members = " and ".join(record.witnesses[:1]) or "the member that was the primary"
        accept = f"pgherd promote {own} --force" if record.asks else f"pgherd demote {own} --follow {name} --force"
        return f"the last commits may be only on {members}. To fix: start it; {accept} accepts their loss"
    if action is Action.AWAIT_WAL:
        return f"the last WAL of {name} has not arrived. If this lasts, repair the stream; {anyway}"
    if action is Action.REFUSE_OTHER_DATA:
        return (
            f"{name} has the data of another cluster, or was upgraded or restored, and so cannot hand over. To fix: if "
            f"it has the right data, add spec.standby again and recreate this standby. Otherwise stop it; {anyway}"
        )
    if isinstance(source, SourceServer) and _misses_wal(observed):
        return (
            f"{name} no longer has the WAL that this cluster needs, so stopping it would not help. To fix: add "
            f"spec.standby again, and do what the condition Replicating says; {anyway}"
        )
    if isinstance(source, SourceServer):
        return f"{_without_handover(source, name)}; {anyway}"
    if isinstance(source, Silent) and source.may_archive:
        return f"{name} may still write: its archive has not been silent for {SILENCE} s. Wait, or stop it; {anyway}"
    if isinstance(source, Silent) and record.silent_since is not None:
        since, until = timestamp(record.silent_since), timestamp(record.silent_since + SILENCE)
        return f"{name} is silent since {since}, and counts as lost at {until}. If it is gone, run pgherd promote {own}"
    fix = f"To fix: {_cure_of_alive(observed.source_cluster)}; " if isinstance(source, Alive) else ""
    return f"{name} may still accept writes ({source.reason}). {fix}{anyway}"


def _cure_of_alive(source: SourceCluster) -> str:
    if source.is_waking:
        return f"if it cannot start, run pgherd hibernate {source.key.name} -n {source.key.namespace}"
    return "repair its login or its leader, or stop it"


def _misses_wal(observed: Observed) -> bool:
    fault = replication_fault(observed.leader.member) if observed.leader is not None else None
    return fault is not None and fault.cause == Cause.WAL_MISSING


def _lacks_own_end(observed: Observed, record: Record) -> bool:
    leader = leader_server(observed)
    return leader is not None and not writer.may_promote(record, leader.position)


def _without_handover(source: SourceServer, name: str) -> str:
    if source.accepts_writes:
        return f"{name} accepts writes, so the clusters would diverge. Stop it, or make it a standby"
    if source.record is None:
        return (
            f"{name} is in recovery, but does not stream from this cluster. Make it a standby of this one, or stop it"
        )
    return f"{name} has not handed over the right to write yet. If this lasts, check its spec.standby and its status"
