"""Tracks which retained volume has the newest data, and whether a new cluster may start on these volumes.

With retained data and no Patroni state, the first member that is up promotes itself, and the others discard any rows
that it lacks. Replicas stop before the leader, so each of them may lack rows. A StatefulSet can run only member 0
alone.

Invariant: a cluster that is deleted with its volumes retained first switches over to member 0, if that member has every
acknowledged row. A new cluster then starts member 0 alone, as after a hibernation. Otherwise the leader's volume is
marked (:data:`LED`). A new cluster that finds such a mark, or finds volumes but none for member 0, starts no member
until the user decides. The operator cannot decide, because it cannot inspect a volume without starting PostgreSQL on
it.

Members on volumes without any mark start together. Any of them may be the newest, and Patroni compares those that are
up.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.facts.config_and_storage import ASLEEP, PersistentVolumeClaim
from pgherd.facts.instances import Instance
from pgherd.facts.members import MemberRole, PatroniCluster
from pgherd.facts.observed import Observed
from pgherd.facts.unknown import Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.leadership.candidates import objection
from pgherd.plan.leadership.handover import hand_over, unfit
from pgherd.plan.steps import PatchObject, Step, Switchover, Wait
from pgherd.plan.volumes.kept_data import is_initialized

LED = "pgherd.io/led"
"""Annotation on the leader's claim at deletion. The highest value wins; see :func:`_winning_mark`."""
POSTPONED = "pgherd.io/switchover-postponed"
"""Annotation beside it, while the switchover waits for member 0 to become synchronous."""
WAS_LEADER = "was the leader when the cluster was deleted, and the volumes stay"
RECHECK = 10.0


def before_deletion(observed: Observed, config: OperatorConfiguration) -> Iterator[Step]:
    """Mark the leader's volume and switch over to member 0, before either of their pods is deleted.

    The switchover is tried only once, so a refusal does not block the deletion. A leader that is still being promoted
    is marked too, but cannot switch over.
    """
    leader, patroni = _leader(observed, config), observed.patroni
    if leader is None:
        return
    is_due = _is_due(observed, leader)
    postponed = bool(awaits_member_0(observed, config))
    yield from _mark_newest(observed, leader, postponed=postponed)
    if len(kept := kept_claims(observed)) > 1 and 0 in kept:
        yield from mark_member_0(kept[0], f"{leader.name} {WAS_LEADER}", starts_first=leader.ordinal == 0)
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


def awaits_member_0(observed: Observed, config: OperatorConfiguration) -> tuple[str, ...]:
    """Return the leader and member 0 if they must outlast the other pods, so that member 0 becomes synchronous."""
    leader, patroni, first = _leader(observed, config), observed.patroni, f"{observed.key.name}-0"
    if leader is None or leader.member is None or not leader.is_healthy or not _is_due(observed, leader):
        return ()
    if not isinstance(patroni, PatroniCluster) or isinstance(patroni.dynamic, Unknown) or patroni.dynamic.get("pause"):
        return ()
    member = next((instance.member for instance in observed.instances if instance.name == first), None)
    if member is None or member.role is not MemberRole.REPLICA or first in unfit(observed):
        return ()
    is_eligible = not member.tags.get("nosync") and str(member.tags.get("sync_priority")) != "0"
    as_it_is, if_synchronous = (
        objection(replace(member, role=role), leader.member, patroni.dynamic)
        for role in (MemberRole.REPLICA, MemberRole.SYNC_STANDBY)
    )
    return (leader.name, first) if is_eligible and as_it_is and not if_synchronous else ()


def _leader(observed: Observed, config: OperatorConfiguration) -> Instance | None:
    """Return the leader if its volume stays and has the newest data."""
    leader = observed.leader
    if config.kubernetes.enable_persistent_volume_claim_deletion or observed.is_temporary_clone:
        return None
    return leader if leader is not None and (leader.is_healthy or leader.refuses_writes) else None


def _is_due(observed: Observed, leader: Instance) -> bool:
    """True if the switchover has not been tried: the leader's claim lacks its mark, or has :data:`POSTPONED`."""
    return any(_mark_newest(observed, leader, postponed=False))


def _mark_newest(observed: Observed, leader: Instance, *, postponed: bool) -> Iterator[PatchObject]:
    """Mark the leader's claim. This is unnecessary if the leader is member 0 and no claim has a mark."""
    kept = kept_claims(observed)
    is_needed = leader.ordinal or any(LED in claim.metadata.annotations for claim in kept.values())
    if leader.ordinal not in kept or not is_needed:
        return
    present = kept[leader.ordinal].metadata.annotations
    desired = {LED: _winning_mark(leader, kept), POSTPONED: "true" * postponed}
    if changes := {key: value or None for key, value in desired.items() if present.get(key, "") != value}:
        yield PatchObject(
            reason=f"{leader.name} {WAS_LEADER}",
            kind="PersistentVolumeClaim",
            namespace=observed.key.namespace,
            name=f"pgdata-{leader.name}",
            patch={"metadata": {"annotations": changes}},
            what="mark as the newest data",
        )


def mark_member_0(claim: PersistentVolumeClaim, reason: str, *, starts_first: bool) -> Iterator[PatchObject]:
    """Add or remove :data:`ASLEEP` on the claim of member 0, unless it is already as desired."""
    if starts_first == (ASLEEP in claim.metadata.annotations):
        return
    yield PatchObject(
        reason=reason,
        kind="PersistentVolumeClaim",
        namespace=claim.metadata.namespace,
        name=claim.metadata.name,
        patch={"metadata": {"annotations": {ASLEEP: "true" if starts_first else None}}},
        what="mark as the first to start" if starts_first else "remove the mark of the first to start",
        uid=claim.metadata.uid,
    )


def _winning_mark(leader: Instance, kept: Mapping[int, PersistentVolumeClaim]) -> str:
    """Return the leader's timeline, or a higher number if that is needed to exceed the marks of the other claims.

    Marks of earlier deletions remain, and a major upgrade or a rollback can lower the timeline.
    """
    if leader.member is None:
        return ""
    timeline = 0 if isinstance(leader.member.timeline, Unknown) else leader.member.timeline
    others = (mark for ordinal, mark in _marks(kept).items() if ordinal != leader.ordinal)
    return str(max(timeline, max(others, default=0) + 1))


def why_not_start(cluster: Cluster) -> str:
    """Return why no member may start on the existing volumes; empty if they may or are already running."""
    observed = cluster.observed
    if cluster.context.store.has_inherited_keys or observed.instances or is_initialized(cluster):
        return ""
    kept, name = kept_claims(observed), observed.key.name
    if not kept:
        return ""
    claims = ", ".join(f"pgdata-{name}-{ordinal}" for ordinal in sorted(kept) if ordinal)
    if 0 not in kept:
        return (
            f"{claims} remain from an earlier cluster, but pgdata-{name}-0 is missing: member 0 would create "
            "an empty database, and those with data could not join it. Make a copy of that volume named "
            f"pgdata-{name}-0, or delete these claims to start empty"
        )
    led = _marks(kept)
    last = max(led, key=lambda ordinal: (led[ordinal], -ordinal), default=0)
    if last == 0:
        return ""
    return (
        f"{name}-{last} was the leader when the earlier cluster was deleted. Member 0 starts first and may "
        f"lack rows, which would be lost. Replace pgdata-{name}-0 with a copy of pgdata-{name}-{last}, or accept "
        f"the loss. Set numberOfInstances to 1 for the first start. Then remove the annotation {LED} from "
        f"pgdata-{name}-{last}"
    )


def kept_claims(observed: Observed) -> Mapping[int, PersistentVolumeClaim]:
    """Ordinal of a member → its claim."""
    member = re.compile(rf"pgdata-{re.escape(observed.key.name)}-([0-9]+)")
    matches = ((member.fullmatch(name), claim) for name, claim in observed.claims.items())
    return {int(match[1]): claim for match, claim in matches if match and not claim.metadata.deleting}


def _marks(kept: Mapping[int, PersistentVolumeClaim]) -> dict[int, int]:
    """Ordinal of a member → the value of :data:`LED` on its claim."""
    texts = {ordinal: claim.metadata.annotations.get(LED, "") for ordinal, claim in kept.items()}
    return {ordinal: int(text) for ordinal, text in texts.items() if text.isdecimal()}
