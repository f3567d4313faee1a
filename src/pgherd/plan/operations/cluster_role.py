"""``Promote`` and ``Demote``: force a change of the cluster's role, skipping the checks of its source.

The operator makes safe changes automatically (:mod:`pgherd.plan.pair.cluster_role`). Here the user accepts that
two clusters diverge, or that the old primary's unreplicated writes are lost. A cluster that already has its role
then no longer insists on the end in its record.
"""

from __future__ import annotations

from datetime import datetime

from pgherd.desired.patroni.standby_section import SECTION
from pgherd.facts.instances import Instance
from pgherd.facts.members import MemberRole
from pgherd.facts.objects.operations import OperationStep, PostgresOperation
from pgherd.facts.source import SourceServer
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.progress import Progress, failed, pending, running, succeeded
from pgherd.plan.pair.cluster_role import change_step, record_step
from pgherd.plan.pair.cures import cannot_follow
from pgherd.plan.pair.observation import RoleChange, leader_server, own_state, role_change
from pgherd.plan.pair.promised_data import lacks_promised_data
from pgherd.plan.pair.replay_stop import passes_stop
from pgherd.plan.pair.right_to_write import forced_demotion, forced_promotion
from pgjobs.writer import ZERO, Record

NAME = "change the role"
DIVERGED = "diverged timeline"


def promote(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Make a standby cluster accept writes."""
    if cluster.postgresql.spec.standby is not None:
        return failed("spec.standby is in the manifest, which would undo the promotion; remove it first")
    return _change(cluster, operation, MemberRole.LEADER)


def demote(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Make the cluster replicate from the source in ``spec.standby``."""
    if cluster.postgresql.spec.standby is None:
        return failed("spec.standby is not set; add the source to replicate from")
    return _change(cluster, operation, MemberRole.STANDBY_LEADER)


def _change(cluster: Cluster, operation: PostgresOperation, desired: MemberRole) -> Progress:
    observed, promotes = cluster.observed, desired is MemberRole.LEADER
    own, dynamic = own_state(observed, cluster.context), observed.dynamic
    if own is None:
        return pending("Patroni is unreachable")
    step = None if operation.step(NAME) else OperationStep(name=NAME, before={} if promotes else _diverged(cluster))
    has_role = own.is_standby != promotes
    if has_role and (own.record is None or own.record == _accepted(own.record, operation, promotes=promotes)):
        return _outcome(cluster, operation, desired, has_host=bool((dynamic.get(SECTION) or {}).get("host")))
    if promotes:
        obstacle = "" if has_role else passes_stop(observed, is_forced=True) or lacks_promised_data(observed)
    else:
        obstacle = cannot_follow(cluster)
    if obstacle:
        return failed(obstacle)
    if has_role and own.record is not None:
        accepted = record_step(cluster, _accepted(own.record, operation, promotes=promotes), operation.reason)
        return running("the members are told to accept the loss of commits", step, accepted)
    now = int(cluster.now.timestamp())
    record = forced_promotion(own, observed.source, now) if promotes else forced_demotion(own, observed.source)
    record = _accepted(record, operation, promotes=promotes)
    # A standby section that was never in the manifest was added by hand. The user now asks to remove it.
    change = role_change(observed, cluster.context) or RoleChange(True, "", 0, {SECTION: None})
    told = change_step(cluster, change, record, operation.reason)
    return running("Patroni is told to change the role of the cluster", step, told)


def _accepted(record: Record, operation: PostgresOperation, *, promotes: bool) -> Record:
    """Return the record without the commits that the user has given up."""
    created = operation.metadata.creation_timestamp
    forced_at = int(datetime.fromisoformat(created).timestamp()) if created and not promotes else 0
    return record._replace(end=ZERO, witnesses=(), forced_at=max(forced_at, record.forced_at))


def _outcome(cluster: Cluster, operation: PostgresOperation, desired: MemberRole, *, has_host: bool) -> Progress:
    leader = cluster.observed.leader
    if leader is None or not leader.is_healthy or leader.member is None or leader.member.role is not desired:
        return running("Patroni changes the role of the cluster")
    if has_host and not _replicates(leader, operation):
        return running(f"{leader.name} is not replicating from its source yet")
    return succeeded(f"{leader.name} {'accepts writes' if desired is MemberRole.LEADER else 'follows its source'}")


def _diverged(cluster: Cluster) -> dict[str, str]:
    """Record the timeline that a demoted cluster must leave, because its source has been promoted from it."""
    source, server = cluster.observed.source, leader_server(cluster.observed)
    if server is None or not isinstance(source, SourceServer) or not source.position.descends_from(server.position):
        return {}
    return {DIVERGED: str(server.position.timeline)}


def _replicates(leader: Instance, operation: PostgresOperation) -> bool:
    """True if the leader receives its source's WAL, and has discarded its own writes.

    PostgreSQL also reports ``streaming`` for a moment at each attempt that the source refuses.
    """
    if leader.status is None or leader.member is None or not leader.status.streams:
        return False
    step, timeline = operation.step(NAME), leader.member.timeline
    diverged = step.before.get(DIVERGED) if step is not None else None
    return diverged is None or (isinstance(timeline, int) and timeline > int(diverged))
