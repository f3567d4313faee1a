"""Decides the stage of the WAL volume that new pods get (:class:`pgjobs.wal_volume.Stage`).

Each stage is another pod template, which the rolling update brings to the members.

Invariant: WAL moves only after all pods have the volume, and the volume goes only after all members report it empty.

After a claim template is added, Kubernetes tries to add the volume to the lowest pod that lacks it. That is forbidden,
and it then neglects all higher ordinals. So the template is added only to a healthy cluster, and pods are replaced in
ascending order. If a higher pod has to be created or removed meanwhile, the template is withdrawn until it has been.
"""

from __future__ import annotations

from dataclasses import replace

import msgspec

from pgherd.api.manifest.volume import WalVolume
from pgherd.desired.context import Context
from pgherd.desired.patroni.wal_space import wal_space_fault
from pgherd.desired.replicas import replica_count
from pgherd.facts.instances import Instance
from pgherd.facts.objects.config_and_storage import PersistentVolumeClaim
from pgherd.facts.observed import Observed
from pgherd.facts.reports.wal_volume import WalSetup, template_stage, wal_report
from pgherd.facts.run_state import has_members
from pgherd.facts.unknown import Unknown
from pgherd.facts.volumes.volume_kinds import WAL
from pgherd.plan.leadership.candidates import NoCandidate
from pgherd.plan.leadership.handover import hand_over
from pgherd.plan.volumes.last_copy import CLAIM
from pgjobs.keys import CREATED_FOR_WAL, RELEASE_VOLUME
from pgjobs.wal_volume import VARIABLE, Stage

NOT_IN_IMAGE = "the image of {} does not support spec.walVolume. To fix: use pgherd's current image"


def with_wal_volume(observed: Observed, ctx: Context) -> Context:
    """Return the context with the stage for this pass."""
    wanted, present = ctx.postgresql.spec.wal_volume, present_stage(observed)
    if ctx.failed_change is not None and ctx.last_working is not None:
        setup = WalSetup(template_stage(ctx.last_working.template))
    elif wanted is not None:
        setup = _adding(observed, ctx, present)
    elif present is Stage.ABSENT:
        return ctx
    else:
        setup = _removing(observed, ctx, present)
    volume = None if setup.stage is Stage.ABSENT else wanted or _present_volume(observed, ctx)
    return replace(ctx, wal_setup=replace(setup, volume=volume))


def present_stage(observed: Observed) -> Stage:
    """Return the stage of the StatefulSet. While that is being replaced, pods or claims tell."""
    stages = {observed.wal_stage_of(one.name) for one in observed.instances}
    if (live := observed.statefulset) is not None:
        stored = bytes(live.spec.template)
        stage = template_stage(msgspec.json.decode(stored)) if VARIABLE.encode() in stored else Stage.ABSENT
        return Stage.USE if Stage.USE in stages and not stage.may_hold_wal else stage
    if not stages:
        return Stage.USE if own_claims(observed) else Stage.ABSENT
    if Stage.USE in stages:
        return Stage.USE
    if Stage.ABSENT in stages:
        return Stage.PREPARE if len(stages) > 1 else Stage.ABSENT
    # A missing pod may have been a stage ahead.
    is_complete = len(own_claims(observed)) <= len(observed.instances)
    return Stage.PREPARE if stages == {Stage.PREPARE} and is_complete else Stage.VACATE


def own_claims(observed: Observed) -> dict[int, PersistentVolumeClaim]:
    """Return the WAL claims that the StatefulSet has created, by ordinal."""
    claims = observed.volumes_of(WAL).retained
    return {ordinal: claim for ordinal, claim in claims.items() if CREATED_FOR_WAL in claim.metadata.annotations}


def lacks_volume(observed: Observed, instance: Instance) -> bool:
    return observed.wal_stage_of(instance.name) is Stage.ABSENT


def lacks_support(observed: Observed) -> bool:
    """True if the image of a healthy member knows no WAL volumes."""
    return any(one.is_healthy and wal_report(one.member) is None for one in observed.instances)


def _adding(observed: Observed, ctx: Context, present: Stage) -> WalSetup:
    if present.may_hold_wal:
        return WalSetup(Stage.USE)
    if fault := wal_space_fault(ctx):
        return WalSetup(obstacle=str(fault))
    if not has_members(observed.statefulset, observed.pods):
        return WalSetup(Stage.USE)
    if present is Stage.ABSENT:
        obstacle = _unready(observed, ctx) or _why_not_begin(observed)
        return WalSetup(obstacle=obstacle) if obstacle else WalSetup(Stage.PREPARE, begins=True)
    if neglected := _neglected(observed, ctx):
        return WalSetup(obstacle=f"Kubernetes first has to create or remove {neglected}")
    if any(lacks_volume(observed, one) for one in observed.instances):
        return WalSetup(Stage.PREPARE)
    obstacle = _unready(observed, ctx)
    return WalSetup(Stage.PREPARE if obstacle else Stage.USE, obstacle=obstacle)


def _unready(observed: Observed, ctx: Context) -> str:
    if {one.ordinal for one in observed.instances} != set(range(replica_count(ctx))):
        return "a member is being created or removed"
    for instance in observed.instances:
        if not instance.is_healthy:
            return f"{instance.name} is not healthy"
        if wal_report(instance.member) is None:
            return NOT_IN_IMAGE.format(instance.name)
    return ""


def _why_not_begin(observed: Observed) -> str:
    """Return why the rollout would stop halfway."""
    patroni = observed.patroni
    if isinstance(patroni, Unknown) or patroni.paused:
        return "Patroni is paused or does not answer"
    claims = own_claims(observed)
    if any(one.ordinal in claims and lacks_volume(observed, one) for one in observed.instances):
        return "the empty claims of an earlier attempt are deleted first"
    handover = hand_over(observed, patroni, "")
    return str(handover) if len(observed.instances) > 1 and isinstance(handover, NoCandidate) else ""


def _neglected(observed: Observed, ctx: Context) -> str:
    """Name a missing or surplus pod that Kubernetes does not get to."""
    desired = set(range(replica_count(ctx)))
    lacking = [one.ordinal for one in observed.instances if lacks_volume(observed, one)]
    highest = max(desired.symmetric_difference(one.ordinal for one in observed.instances), default=0)
    return f"{ctx.name}-{highest}" if lacking and highest > min(lacking) else ""


def _removing(observed: Observed, ctx: Context, present: Stage) -> WalSetup:
    if present is Stage.PREPARE:
        return WalSetup()
    is_used = present is Stage.USE or any(observed.wal_stage_of(one.name) is Stage.USE for one in observed.instances)
    # The members of a stopping cluster return, and may not have moved their WAL yet.
    if is_used or not observed.instances or not replica_count(ctx):
        return WalSetup(Stage.VACATE)
    ordinals = sorted({*range(replica_count(ctx)), *(one.ordinal for one in observed.instances)})
    obstacle = next(filter(None, (_why_needed(observed, f"{ctx.name}-{ordinal}") for ordinal in ordinals)), "")
    return WalSetup(Stage.VACATE if obstacle else Stage.ABSENT, obstacle=obstacle)


def _why_needed(observed: Observed, member: str) -> str:
    """Return why the member's volume may have WAL; empty if it is known to have none."""
    instance = next((one for one in observed.instances if one.name == member), None)
    claim = observed.claim_used_by(member, WAL)
    if CLAIM in observed.unread:
        return "the claims cannot be read"
    if instance is None or not (instance.node or instance.running):
        # A claim without the cluster's labels is not seen, so its absence counts only if member 0 cannot start.
        is_behind = instance is None and claim is None and _is_unbound(observed.volumes_of(WAL).retained.get(0))
        return "" if is_behind or _is_unbound(claim) else f"{member} is not running"
    if not instance.is_healthy:
        return f"{member} is not healthy"
    report = wal_report(instance.member)
    if report is None:
        is_released = claim is not None and claim.metadata.annotations.get(RELEASE_VOLUME) == "true"
        other_fix = f"if {WAL.mount} has no WAL, annotate its claim with {RELEASE_VOLUME}=true"
        return "" if is_released else f"{NOT_IN_IMAGE.format(member)}; or, {other_fix}"
    return "" if report.is_empty and report.stage is not Stage.USE else f"{member} still has WAL in {WAL.mount}"


def _is_unbound(claim: PersistentVolumeClaim | None) -> bool:
    return claim is not None and not claim.spec.volume_name and not claim.spec.has_source


def _present_volume(observed: Observed, ctx: Context) -> WalVolume:
    """Return the volume that the manifest no longer describes, so that the claim template stays as it is."""
    live = observed.statefulset
    templates = msgspec.json.decode(live.spec.volume_claim_templates, type=list[PersistentVolumeClaim]) if live else []
    known = [*(one for one in templates if one.metadata.name == WAL.template), *own_claims(observed).values()]
    if not known:
        return WalVolume.model_construct(size=ctx.postgresql.spec.volume.size)
    return WalVolume.model_construct(size=known[0].spec.storage, storage_class=known[0].spec.storage_class_name)
