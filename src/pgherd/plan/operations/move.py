"""``Move``: each member gets a volume of another storage class, or a smaller one, which Kubernetes cannot do in place.

Invariant: a volume is deleted only while all other members are healthy and caught up, so at most one copy is missing.
Replicas move first. The leader switches over and moves last. No state is needed: a member has moved when its claims
match the manifest.

A member whose claim was deleted moves too, and before the others, because their volumes are the safe ones.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from dataclasses import replace

import msgspec

from pgherd.api.manifest.volume import Volume, WalVolume
from pgherd.api.quantity import parse
from pgherd.desired.replicas import replica_count
from pgherd.facts.instances import Instance
from pgherd.facts.objects.config_and_storage import PersistentVolumeClaim, PersistentVolumeClaimSpec
from pgherd.facts.objects.operations import OperationStep, PostgresOperation
from pgherd.facts.unknown import Unknown
from pgherd.facts.volumes.volume_kinds import KINDS, VolumeKind
from pgherd.fields.operation_stages import StageName
from pgherd.plan.cluster import Cluster
from pgherd.plan.explain import diagnosis
from pgherd.plan.leadership.candidates import NoCandidate, maximum_lag
from pgherd.plan.leadership.handover import hand_over
from pgherd.plan.operations.new_volumes import replace_volumes
from pgherd.plan.operations.previous_data import why_not_move
from pgherd.plan.operations.progress import Progress, failed, pending, running, succeeded
from pgherd.plan.steps import Step
from pgherd.plan.volumes.last_copy import volumes_at_risk

VOLUMES = "volumes"


def move(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Move the next member whose claim differs from the manifest."""
    progress = _move(cluster, operation)
    return replace(progress, stage=progress.stage or StageName.COPYING)


def _move(cluster: Cluster, operation: PostgresOperation) -> Progress:
    instances, at_risk = cluster.observed.instances, volumes_at_risk(cluster.observed)
    wait = running if operation.status.steps else pending
    left = [one for one in instances if one.name in at_risk or _has_wrong_claim(cluster, one)]
    if not left:
        waits = _unready(cluster, None)
        return running(waits) if waits and operation.status.steps else succeeded("all volumes match the manifest")
    if replica_count(cluster.context) < 2:
        return failed("the only member has no replica to copy from. To fix: set spec.numberOfInstances to 2 first")
    if kept := why_not_move(cluster):
        return failed(kept)
    chosen = min(left, key=lambda instance: _order(operation, instance, at_risk))
    if waits := _unready(cluster, chosen) or _outdated_template(cluster):
        return wait(waits)
    reason = f"requested by PostgresOperation {operation.metadata.name}"
    if chosen.is_leader:
        return _hand_over(cluster, operation, reason)
    name = _move_of(chosen)
    step = OperationStep(name=name, before=_target(cluster)) if operation.step(name) is None else None
    return running(f"{chosen.name} gets a new volume and copies the data", step, *_renew(cluster, chosen, reason))


def withdrawal(cluster: Cluster, operation: PostgresOperation) -> str:
    """Return how the manifest has stopped requesting these volumes; empty if it still does."""
    recorded = next((step.before[VOLUMES] for step in operation.status.steps if VOLUMES in step.before), None)
    if recorded in (None, _target(cluster)[VOLUMES]):
        return ""
    return "the class or the size of the volumes was changed again in the manifest"


def _target(cluster: Cluster) -> dict[str, str]:
    """Return what a step records about the volumes that the manifest requests."""
    volumes = cluster.context.volumes.items()
    described = (f"{kind.template}: {one.storage_class or 'any'}, {_largest(one)}" for kind, one in volumes)
    return {VOLUMES: "; ".join(described)}


def _largest(volume: Volume | WalVolume) -> int:
    return int(max(parse(volume.size), parse(volume.max_size or "0")))


def _order(operation: PostgresOperation, instance: Instance, at_risk: Container[str]) -> tuple[int, ...]:
    """Sort key. The others would wait for a member whose earlier move is incomplete, or that fails to start."""
    is_copying = operation.step(_move_of(instance)) is not None and not instance.is_healthy
    return (
        not is_copying,
        instance.name not in at_risk,
        instance.is_leader,
        not instance.fails_to_start,
        instance.ordinal,
    )


def _move_of(instance: Instance) -> str:
    return f"move {instance.name}"


def _has_wrong_claim(cluster: Cluster, instance: Instance) -> bool:
    claims = cluster.observed.claims_of(instance.name)
    return any(claim.metadata.deleting or _must_move(cluster, kind, claim.spec) for kind, claim in claims.items())


def _must_move(cluster: Cluster, kind: VolumeKind, spec: PersistentVolumeClaimSpec) -> bool:
    """True if the claim has the wrong storage class or is too large.

    If the manifest sets no class, any class matches. A claim that is too small is resized instead.
    """
    volume = cluster.context.volumes.get(kind)
    if volume is None:
        return False
    other_class = bool(volume.storage_class) and spec.storage_class_name != volume.storage_class
    return other_class or parse(spec.storage or "0") > _largest(volume)


def _outdated_template(cluster: Cluster) -> str:
    """Return a reason to wait while the StatefulSet would recreate the old kind of volume; otherwise empty."""
    statefulset = cluster.observed.statefulset
    if statefulset is not None:
        templates = msgspec.json.decode(statefulset.spec.volume_claim_templates, type=list[PersistentVolumeClaim])
        specs = {template.metadata.name: template.spec for template in templates}
        if not any(_must_move(cluster, kind, specs[kind.template]) for kind in KINDS if kind.template in specs):
            return ""
    return "the StatefulSet does not have the new volume template yet"


def _unready(cluster: Cluster, chosen: Instance | None) -> str:
    """Return why no volume may be deleted now; empty if one may."""
    observed = cluster.observed
    if fault := cluster.context.verdicts.against_new_pods:
        return f"no new pod would start: {fault}"
    leader, patroni = observed.leader, observed.patroni
    if isinstance(patroni, Unknown) or leader is None or leader.member is None or not leader.is_confirmed_leader:
        return "there is no healthy leader to copy from"
    if len(observed.instances) < replica_count(cluster.context):
        return "a member is being created and has no data yet"
    if patroni.paused:
        return f"Patroni is paused. To fix: pgherd resume {observed.key.name}"
    for instance in observed.instances:
        follows = instance.streams and instance.follows(leader.member.timeline, maximum_lag(patroni.dynamic))
        if instance is not chosen and instance is not leader and not follows:
            if instance.member and instance.member.copying:
                return f"{instance.name}: {instance.member.copying}"
            if cause := diagnosis.cause(observed, instance):
                return f"{instance.name} is not healthy: {cause}"
            return f"{instance.name} is still copying data or catching up"
    return ""


def _renew(cluster: Cluster, instance: Instance, reason: str) -> Iterator[Step]:
    """Replace the member's volumes.

    All claims go, because one that stays would tie the member to its zone. A wrong one goes last, so that an
    interrupted move is repeated.
    """
    claims = cluster.observed.claims_of(instance.name)
    kinds = sorted(claims, key=lambda kind: _must_move(cluster, kind, claims[kind].spec))
    return replace_volumes(cluster.observed, instance, [claims[kind] for kind in kinds], reason)


def _hand_over(cluster: Cluster, operation: PostgresOperation, reason: str) -> Progress:
    patroni = cluster.observed.patroni
    assert not isinstance(patroni, Unknown)
    handover = hand_over(cluster.observed, patroni, reason)
    if isinstance(handover, NoCandidate):
        return running(str(handover)) if operation.status.steps else pending(str(handover))
    name = f"hand over to {handover.candidate}"
    step = OperationStep(name=name, before=_target(cluster)) if operation.step(name) is None else None
    progress = running(f"{handover.leader} switches over to {handover.candidate} and moves last", step, handover)
    return replace(progress, stage=StageName.SWITCHING)
