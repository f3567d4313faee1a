"""Says why a cluster of a pair waits, and what the user can do. The decisions are in :mod:`.right_to_write`."""

from __future__ import annotations

from pgherd.facts.observed import Observed
from pgherd.facts.recovery_review import review_command
from pgherd.facts.reports.replication_reports import replication_fault, timestamp
from pgherd.facts.run_state import RunState
from pgherd.facts.source import Alive, Follower, Silent, SourceCluster, SourceServer, Stopped
from pgherd.facts.unknown import Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.pair.observation import leader_server, own_state, source_name
from pgherd.plan.pair.right_to_write import Action, Hold, competitor
from pgjobs import writer
from pgjobs.replication import Cause
from pgjobs.values import format_lsn
from pgjobs.writer import SILENCE, Record

_RECREATE = "save the rows that you need, delete this cluster with pgherd delete, and recreate it as a standby"
_START_AGAIN = "delete this cluster and its volume claims, and recreate it as a standby"


def why_stopped(cluster: Cluster, hold: Hold, standby: Follower | None) -> str:
    """Say why a stopped primary does not start."""
    despite = "this cluster stopped as a primary, so it would accept writes despite spec.standby"
    if standby is None:
        cure = f"if another cluster has taken over and has every row, {_START_AGAIN}. If none has, remove spec.standby"
        return f"{despite}. To fix: {cure}"
    namespace, name = standby.key
    if hold is Hold.UNNOTICED:
        cause = f"{name} is to be promoted, and has not yet noticed that this cluster starts"
        return f"{cause}. If this lasts, see pgherd status {name} -n {namespace}"
    fork = review_command(standby.key, timestamp(standby.record.promoted_at))
    cause = f"{name} was promoted in the place of this cluster, so both would accept writes"
    if cluster.postgresql.spec.standby is not None:
        cause, fork = f"{despite}, and {name} was promoted", f"remove spec.standby, and run {fork}"
    else:
        fork = f"run {fork}"
    return (
        f"{cause}. To fix: if {name} has every row, {_START_AGAIN}. To start this cluster without the later rows of "
        f"{name}, {fork}"
    )


def why_replaced(observed: Observed, record: Record) -> str:
    """Say why a cluster without ``spec.standby`` is read-only."""
    own, other = f"{observed.key.name} -n {observed.key.namespace}", record.replaced_by
    return (
        f"{other} was promoted in the place of this cluster. To fix: save the rows that {other} lacks. Then pgherd "
        f"demote {own} --follow {other} --force discards them here. To let both write, run pgherd promote {own} --force"
    )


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


def why_still_primary(cluster: Cluster, action: Action) -> str:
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


def why_still_standby(cluster: Cluster, action: Action, record: Record) -> str:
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
    if action is Action.AWAIT_STOPPED_SOURCE and isinstance(source, Stopped):
        return _lacks_stopped_wal(observed, source)
    if action is Action.AWAIT_SIBLING:
        return _why_only_one(cluster, name)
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


def _why_only_one(cluster: Cluster, source: str) -> str:
    own, state = cluster.observed.key, own_state(cluster.observed, cluster.context)
    sibling = competitor(state) if state is not None else None
    assert sibling is not None
    other, both = sibling.key, f"pgherd promote {own.name} --force lets both write"
    if sibling.is_standby:
        return f"{other.name} is also to be promoted. To fix: give one of the two its spec.standby back; {both}"
    host = other.name if other.namespace == own.namespace else f"{other.name}.{other.namespace}"
    follow = f"pgherd set {own.name} standby.standby_host={host}"
    return f"{other.name} was promoted in the place of {source}. To fix: follow it with {follow}; {both}"


def _cure_of_alive(source: SourceCluster) -> str:
    if source.state is RunState.STARTING:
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


def _lacks_stopped_wal(observed: Observed, source: Stopped) -> str:
    cluster, leader = observed.source_cluster, observed.leader.name if observed.leader else "the standby leader"
    own, (namespace, name) = observed.key.name, cluster.key
    if source.end is None:
        cause = f"is stopped, but its primary has not recorded where its commits end, so {leader} may lack some"
    else:
        cause = f"was stopped with WAL up to {format_lsn(source.end)}, which {leader} has not received"
    if not cluster.start_command:
        return (
            f"{name or 'its source'} {cause}. That cluster is now deleted or lost. To fix: restore it from its volumes "
            f"or its archive, which pgherd backups SOURCE --deleted lists, and use it instead of {own}; "
            f"pgherd promote {own} --force accepts the loss"
        )
    service, dot, place = cluster.name.partition(".")
    # The replicas stop before the primary's last commits.
    follow = f" and pgherd set {own} standby.standby_host={name}{dot}{place}" if service != name else ""
    return (
        f"{name} {cause}. To fix: {cluster.start_command} -n {namespace}{follow}, wait until {own} streams from its "
        f"primary, hibernate {name} again, and run pgherd promote {own}; with --force, that command accepts the loss"
    )
