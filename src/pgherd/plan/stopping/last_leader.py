"""Marks the volume of the last leader before a cluster stops, so that it starts first.

Replicas stop before the leader, so each of them may lack rows. A StatefulSet can run only member 0 alone, so the
cluster first switches over to that member. :mod:`pgherd.plan.stopping.start_order` acts on the marks.

Invariant: the mark is written before the leader stops. A crash leaves either a running member or the mark, which also
survives the StatefulSet.

* A cluster that hibernates or is scaled to zero shrinks from the top. Member 0 is marked when only that member is left,
  unless its data was replaced.
* A deletion that keeps the volumes marks the leader. It switches over to member 0 if that member has every acknowledged
  row, and then marks it with a higher number.
* A cluster that stops in another way gets no mark.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.facts.election import is_unproven
from pgherd.facts.instances import Instance
from pgherd.facts.members import MemberRole, PatroniCluster
from pgherd.facts.observed import Observed
from pgherd.facts.unknown import Unknown
from pgherd.facts.volumes.member_volumes import Mark, MemberVolumes, mark_changes
from pgherd.plan.annotate import annotate
from pgherd.plan.cluster import Cluster
from pgherd.plan.leadership.candidates import obstacle_to_lead
from pgherd.plan.leadership.handover import hand_over, unfit
from pgherd.plan.steps import PatchObject, Step, Switchover, Wait
from pgherd.plan.stopping.start_order import starts_alone
from pgherd.plan.volumes.consent import has_consent
from pgherd.plan.volumes.last_copy import volumes_at_risk

WAS_LEADER = "was the leader when the cluster was deleted, and the volumes stay"
REMOVE = "remove the mark of the first to start"
RECHECK = 10.0


def plan_hibernation_mark(cluster: Cluster, replicas: int) -> Iterator[PatchObject]:
    """Mark member 0 as it hibernates, and remove the marks once it leads again.

    ``replicas`` is what the StatefulSet is about to have.
    """
    observed, volumes, statefulset = cluster.observed, cluster.observed.volumes, cluster.observed.statefulset
    if not cluster.stops:
        if volumes.first_to_start().is_newest and not starts_alone(cluster):
            # Member 0 comes last, because its mark overrules the others, and makes the next pass continue.
            for ordinal in sorted(volumes.marks, reverse=True):
                yield from _write(volumes, ordinal, None, "the cluster has a leader", REMOVE)
    elif statefulset is not None and statefulset.spec.replicas == 1 and replicas == 0:
        if not _has_own_data(observed):
            yield from _write(volumes, 0, None, "the data of member 0 was replaced", REMOVE)
            return
        leader = _leader(observed)
        # If member 0 does not lead, the reason may be that another volume is newer. That volume's mark must still win.
        unproven = replace(volumes.marks.get(0, Mark()), starts_alone=True)
        mark = _mark_of(observed, leader) if leader is not None and leader.ordinal == 0 else unproven
        yield from _mark_newest(volumes, 0, mark, "member 0 has every row, so it wakes first")


def _has_own_data(observed: Observed) -> bool:
    """False if member 0 says that its data was replaced, or if its volume is not one on which it was seen healthy."""
    first, claim = next((one for one in observed.instances if not one.ordinal), None), observed.volumes.retained.get(0)
    if first is not None and (first.is_healthy or is_unproven(observed, first)):
        return first.is_healthy
    known = observed.resource.data_volumes if observed.resource is not None else ()
    return claim is None or not known or claim.spec.volume_name in known


def before_deletion(observed: Observed, config: OperatorConfiguration) -> Iterator[Step]:
    """Mark the leader's volume and switch over to member 0, before either of their pods is deleted.

    The switchover is tried only once, so a refusal does not block the deletion. A leader that is still being promoted
    is marked too, but cannot switch over.
    """
    leader, patroni = _leader_at_deletion(observed, config), observed.patroni
    if leader is None:
        return
    if rescue := _to_a_kept_volume(observed, leader):
        yield rescue
        yield Wait(reason=f"switching over to {rescue.candidate} first", seconds=RECHECK)
        return
    is_due, postponed = _is_due(observed, leader), bool(awaits_member_0(observed, config))
    if leader.ordinal or len(observed.volumes.retained) > 1:
        mark = replace(_mark_of(observed, leader), switchover_postponed=postponed)
        yield from _mark_newest(observed.volumes, leader.ordinal, mark, f"{leader.name} {WAS_LEADER}")
    if postponed:
        yield Wait(reason="member 0 becomes the synchronous standby once the other replicas are gone", seconds=RECHECK)
    elif leader.ordinal and leader.is_healthy and is_due and isinstance(patroni, PatroniCluster):
        others = {instance.name: "would not start first" for instance in observed.instances if instance.ordinal}
        first = f"{observed.key.name}-0"
        reason = f"the cluster was deleted, its volumes stay, and a new one would start with {first}"
        step = hand_over(observed, patroni, reason, others)
        if isinstance(step, Switchover):
            yield step
            yield Wait(reason="switching over to member 0 first", seconds=RECHECK)


def _to_a_kept_volume(observed: Observed, leader: Instance) -> Switchover | None:
    """Return a switchover if the leader's volume ends with its pod. The leader stops last, so it would lose commits."""
    risks, patroni = volumes_at_risk(observed), observed.patroni
    if leader.name not in risks or not leader.is_healthy or not isinstance(patroni, PatroniCluster):
        return None
    step = hand_over(observed, patroni, f"the cluster was deleted, its volumes stay, but {risks[leader.name]}", risks)
    return step if isinstance(step, Switchover) else None


def awaits_member_0(observed: Observed, config: OperatorConfiguration) -> tuple[str, ...]:
    """Return the leader and member 0 if they must outlast the other pods, so that member 0 becomes synchronous."""
    leader, patroni, first = _leader_at_deletion(observed, config), observed.patroni, f"{observed.key.name}-0"
    if leader is None or leader.member is None or not leader.is_healthy or not _is_due(observed, leader):
        return ()
    if not isinstance(patroni, PatroniCluster) or isinstance(patroni.dynamic, Unknown) or patroni.dynamic.get("pause"):
        return ()
    member = next((instance.member for instance in observed.instances if instance.name == first), None)
    if member is None or member.role is not MemberRole.REPLICA or first in unfit(observed):
        return ()
    is_eligible = not member.tags.get("nosync") and str(member.tags.get("sync_priority")) != "0"
    as_it_is, if_synchronous = (
        obstacle_to_lead(replace(member, role=role), leader.member, patroni.dynamic)
        for role in (MemberRole.REPLICA, MemberRole.SYNC_STANDBY)
    )
    return (leader.name, first) if is_eligible and as_it_is and not if_synchronous else ()


def _leader_at_deletion(observed: Observed, config: OperatorConfiguration) -> Instance | None:
    """Return the leader if its volume may stay and has the newest data."""
    is_deleted = config.kubernetes.enable_persistent_volume_claim_deletion and has_consent(observed, config)
    return None if is_deleted or observed.is_temporary_clone else _leader(observed)


def _leader(observed: Observed) -> Instance | None:
    """Return the leader if it has the newest data."""
    leader = observed.leader
    return leader if leader is not None and (leader.is_healthy or leader.refuses_writes) else None


def _is_due(observed: Observed, leader: Instance) -> bool:
    """True if the switchover has not been tried: the leader's claim lacks its mark, or the mark says so.

    It is never due if the volume of member 0 ends with its pod, because the last commits would go there.
    """
    if f"{observed.key.name}-0" in volumes_at_risk(observed):
        return False
    volumes = observed.volumes
    return leader.ordinal in volumes.retained and volumes.marks.get(leader.ordinal) != _mark_of(observed, leader)


def _mark_of(observed: Observed, leader: Instance) -> Mark:
    """Return the mark that overrules all others. They may remain from earlier deletions.

    Member 0 gets the lowest such number, so that it loses to a later mark of an operator of an earlier version, which
    is a timeline. Other members get at least their timeline, which tells this deletion's mark from an earlier one of
    the same member.
    """
    number = observed.volumes.winning_number(leader.ordinal)
    if leader.ordinal == 0:
        return Mark(number, starts_alone=True)
    timeline = leader.member.timeline if leader.member is not None else 0
    return Mark(max(number, 1, 0 if isinstance(timeline, Unknown) else timeline))


def _mark_newest(volumes: MemberVolumes, ordinal: int, mark: Mark, reason: str) -> Iterator[PatchObject]:
    """Mark a member's claim. If that is not member 0, member 0 must no longer start alone."""
    yield from _write(volumes, ordinal, mark, reason, f"mark as the {'newest data' if ordinal else 'first to start'}")
    if ordinal and 0 in volumes.marks:
        yield from _write(volumes, 0, replace(volumes.marks[0], starts_alone=False), reason, REMOVE)


def _write(volumes: MemberVolumes, ordinal: int, mark: Mark | None, reason: str, what: str) -> Iterator[PatchObject]:
    claim = volumes.retained.get(ordinal)
    if claim is not None and volumes.marks.get(ordinal) != mark:
        yield annotate(claim, mark_changes(claim, mark), reason, what)
