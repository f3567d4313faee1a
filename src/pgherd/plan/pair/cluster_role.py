"""Promotes a standby cluster, or demotes a cluster to a standby (spec lifecycle 7.4).

:mod:`pgherd.plan.pair.right_to_write` decides. This module turns its decision into steps, and adds the obstacles
that concern only this cluster.

The operator does not edit both manifests, because users own them. It cannot stop the source, which often runs in
another Kubernetes.
"""

from __future__ import annotations

import json
from collections.abc import Iterator

from pgherd.desired.patroni.standby_section import SECTION, WITHOUT_SOURCE
from pgherd.facts.minor_versions import data_writer, older_members
from pgherd.facts.objects.merge_patch import merged
from pgherd.facts.observed import NOT_ASKED, Observed
from pgherd.facts.patroni_state import StateKey
from pgherd.facts.source import SourceServer
from pgherd.facts.unknown import Unknown
from pgherd.plan.annotate import Target, annotate
from pgherd.plan.cluster import Cluster
from pgherd.plan.leadership.candidates import maximum_lag
from pgherd.plan.pair.cures import cannot_follow, why_replaced, why_still_primary, why_still_standby, why_stopped
from pgherd.plan.pair.moved_slot import slot_of_source
from pgherd.plan.pair.observation import (
    DURING_PAUSE,
    RoleChange,
    leader_server,
    own_state,
    role_change,
    source_name,
    stopped_state,
    stored_state,
)
from pgherd.plan.pair.promised_data import lacks_promised_data
from pgherd.plan.pair.replay_stop import passes_stop, requested_stop, stop_refusal
from pgherd.plan.pair.right_to_write import Action, Decision, Hold, decide, may_start
from pgherd.plan.plan import START, Blocked
from pgherd.plan.steps import ChangeClusterRole, Step, StopWrites, StoreWriterRecord, Switchover, Wait
from pgjobs import writer
from pgjobs.older_servers import promotion_refusal
from pgjobs.writer import Record

RECHECK = 5.0
RECHECK_STANDBY, RECHECK_USER = 2.0, 10.0
"""Seconds between two looks at a standby that holds a start back. Its changes cause no event here."""


def plan_cluster_role(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Take the next step toward the manifest's role, or report why that is not safe yet."""
    observed = cluster.observed
    own, change = own_state(observed, cluster.context), role_change(observed, cluster.context)
    if (known := own or stored_state(observed)) is not None and known.successors:
        action, record, _ = decide(known, NOT_ASKED, int(cluster.now.timestamp()))
        if action is Action.STOP_WRITES and record is not None:
            yield from _stop_writes(cluster, record)
            return
    if own is None:
        return
    if own.is_standby and own.record is not None and own.record.replaced_by and not cluster.context.is_standby:
        if (record := decide(own, NOT_ASKED, int(cluster.now.timestamp())).record) and record != own.record:
            yield record_step(cluster, record, "it notes where its commits end")
        yield Blocked("accepting writes", why_replaced(observed, own.record), alarm=True, needs_user=True)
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


def _stop_writes(cluster: Cluster, record: Record) -> Iterator[Step]:
    """Tell the members. If none answers, change their store, so that they return read-only. etcd is out of reach."""
    observed, state = cluster.observed, cluster.observed.known_state
    patch = {SECTION: WITHOUT_SOURCE} | writer.as_patch(record)
    reason = f"{record.replaced_by} was promoted in its place"
    objects = (one for one in state.objects if one.belongs_to(cluster.context.store))
    stored = next((one for one in objects if one.key is StateKey.CONFIG), None)
    if observed.dynamic:
        expects, addresses = writer.version(observed.dynamic), _addresses(observed)
        yield StopWrites(reason=reason, cluster=observed.key.name, patch=patch, expects=expects, addresses=addresses)
        yield Wait(reason="the role of the cluster changes", seconds=DURING_PAUSE)
    elif stored is not None and not stored.is_copy and not isinstance(state.configuration, Unknown):
        target = Target(stored.kind, observed.key.namespace, stored.name, stored.uid, stored.resource_version)
        changes = {"config": json.dumps(merged(state.configuration, patch))}
        yield annotate(target, changes, reason, "let the members return read-only", if_unchanged=True)


def start_hold(cluster: Cluster) -> Blocked | None:
    """Return why a cluster without members must not get any; None if it may."""
    own = stopped_state(cluster.observed, cluster.context)
    if own is None or (held := may_start(own, cluster.observed.followers)) is None:
        return None
    is_final = held[0] is not Hold.UNNOTICED
    seconds = RECHECK_USER if is_final else RECHECK_STANDBY
    return Blocked(START, why_stopped(cluster, *held), seconds, alarm=is_final, needs_user=is_final)


def change_step(cluster: Cluster, change: RoleChange, record: Record, reason: str) -> ChangeClusterRole:
    """The step that has Patroni change the role."""
    record = record._replace(slot="" if change.promotes else slot_of_source(cluster.observed))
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


def _own_obstacle(cluster: Cluster, change: RoleChange, decision: Decision) -> str:
    """Return what holds the change back, even if the right to write allows it."""
    observed, leader = cluster.observed, cluster.observed.leader
    if change.promotes:
        server, data = older_members(observed).get(leader.name if leader else ""), data_writer(observed)
        too_old = promotion_refusal(observed.key.name, server, data) if server and data else ""
        return passes_stop(observed, is_forced=False) or lacks_promised_data(observed) or too_old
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
        yield Blocked("handing over the right to write", why_still_standby(cluster, decision.action, decision.record))
    elif change is not None and change.promotes and decision.record is not None:
        yield _blocked(
            cluster, change, obstacle or why_still_standby(cluster, decision.action, decision.record), decision.action
        )
    elif change is not None:
        yield _blocked(cluster, change, obstacle or why_still_primary(cluster, decision.action), decision.action)


def _blocked(cluster: Cluster, change: RoleChange, because: str, action: Action | None = None) -> Blocked:
    """Report a promotion or demotion that cannot run yet.

    The user is needed unless the wait ends by itself, as a handover, a silence, a lag and a failover do.
    """
    observed = cluster.observed
    is_refused = action in (
        Action.REFUSE_OTHER_DATA,
        Action.REFUSE_TO_DISCARD,
        Action.AWAIT_STOPPED_SOURCE,
        Action.AWAIT_SIBLING,
    )
    if not change.promotes:
        what = f"following {source_name(observed, cluster.context)}".strip()
        return Blocked(what, because, RECHECK, needs_user=is_refused or not change.host or bool(cannot_follow(cluster)))
    is_older = observed.leader is not None and observed.leader.name in older_members(observed)
    lacks_data = lacks_promised_data(observed) or (requested_stop(observed) and stop_refusal(observed))
    needs_user = is_refused or is_older or bool(lacks_data) or _source_keeps_writing(observed)
    return Blocked("the promotion", because, RECHECK, needs_user=needs_user)


def _source_keeps_writing(observed: Observed) -> bool:
    """True if the source accepts writes, and is not about to stop. A Service without a manifest is being deleted."""
    source, managed = observed.source, observed.source_cluster
    is_leaving = not managed.state.wants_members or bool(managed.name and not managed.uid)
    return isinstance(source, SourceServer) and source.accepts_writes and not is_leaving


def _no_leader(change: RoleChange) -> str:
    return "the standby cluster has no healthy leader" if change.promotes else "there is no healthy primary"
