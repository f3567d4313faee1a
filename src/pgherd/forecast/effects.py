"""Simulates the effect of each kind of step. A test fails if a kind is missing here."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import msgspec

from pgherd.desired.patroni.server_parameters import RESTART_PARAMETERS
from pgherd.facts.instances import Instance, is_flagged
from pgherd.facts.members import PatroniCluster, PendingChange
from pgherd.facts.objects.merge_patch import merged
from pgherd.facts.objects.metadata import OwnerReference
from pgherd.facts.objects.operations import OperationStatus, PostgresOperation
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.view import View
from pgherd.facts.reports.archive import TAG
from pgherd.facts.unknown import Unknown
from pgherd.forecast import databases
from pgherd.forecast.members import promote_member, started
from pgherd.forecast.objects import VIEWS, applied, by_others, created, finished_pod
from pgherd.forecast.world import World
from pgherd.plan.check_steps import CheckTemplate
from pgherd.plan.children.server_certificate import RENEWED, MakeCertificate
from pgherd.plan.children.service_account import SHARED_KINDS
from pgherd.plan.databases.access_steps import AdmitToPublicSchema
from pgherd.plan.databases.initialization import InitializeDatabase, InstallHelpers
from pgherd.plan.databases.rotation_steps import DrawLogin
from pgherd.plan.databases.sql_steps import GrantMembership, RevokeMembership, SqlStep
from pgherd.plan.leadership.election import GrantLead
from pgherd.plan.members.resize import ResizePod
from pgherd.plan.operations.steps import (
    AbandonTransfer,
    CreateOperation,
    DeletePreviousData,
    EndMigration,
    ExchangeData,
    Failover,
    ForOperation,
    NameData,
    ReadUpgrade,
    RebuildMember,
    RedirectSecrets,
    ReloadMember,
    RequestBackup,
    RunTransfer,
    StartRestore,
    SubmitJob,
    TakeOver,
)
from pgherd.plan.poolers.settings import ConfigurePooler
from pgherd.plan.steps import (
    Adopt,
    Apply,
    CreateSecret,
    Delete,
    ForgetState,
    Manifest,
    PatchDynamicConfiguration,
    PatchObject,
    RecreatePod,
    RestartMember,
    SetSuperuserPassword,
    Step,
    Switchover,
    Wait,
)
from pgherd.plan.store_steps import ReleaseLock
from pgherd.plan.volumes.provider import AdjustVolume
from pgjobs import TRANSFER, Goal, Phase, Report, annotation_of, diverged
from pgjobs.cutover import DeletionArguments
from pgjobs.keys import (
    CERTIFICATE_HOSTS,
    KEPT_COPIES,
    PREVIOUS_DATA,
    READS,
    RENEW_AFTER,
    RESIZE,
    TEMPLATE_DIGEST,
    UPGRADE_SCRIPT_REPORT,
    VOLUME_ADJUSTED,
    WALG_BACKUP,
)
from pgjobs.reporting import report_of
from pgjobs.transfer import Stage, TransferResult
from pgjobs.values import format_time

PATRONI_DEFAULTS = {
    "max_connections": "100",
    "max_locks_per_transaction": "64",
    "max_prepared_transactions": "0",
    "max_wal_senders": "10",
    "max_worker_processes": "8",
}
"""Values of parameters that are not set (Patroni's documentation, dynamic configuration)."""


UNOBSERVED = (AdmitToPublicSchema, InstallHelpers, ReloadMember, RedirectSecrets, AbandonTransfer, EndMigration)
"""Steps that change nothing that the planner observes, such as the Secrets of applications.

Each comes with another step, such as a write to its operation, whose effect keeps it from being planned again.
"""


def take_effects(world: World, steps: Sequence[Step]) -> None:
    """Apply the steps of one pass, in time linear in their number."""
    with world.one_pass():
        for step in steps:
            if not isinstance(step, databases.MembershipStep):
                take_effect(world, step)
        databases.change_memberships(world, (step for step in steps if isinstance(step, databases.MembershipStep)))


def take_effect(world: World, step: Step) -> None:
    """Apply the step to the model. Raises NotImplementedError for an unknown kind of step."""
    match step:
        case GrantMembership() | RevokeMembership():
            databases.change_memberships(world, [step])
        case SqlStep():
            databases.run(world, step)
        case InitializeDatabase():
            databases.initialize(world, step)
        case Apply():
            _apply(world, step.manifest)
        case CreateSecret() | MakeCertificate():
            _make_secret(world, step)
        case DrawLogin():
            databases.draw_login(world, step)
        case Adopt():
            _adopt(world, step)
        case AdjustVolume():
            _adjust_volume(world, step)
        case DeletePreviousData() | NameData():
            _drop_previous_data(world, step)
        case SubmitJob() if not isinstance(step, UNOBSERVED):
            _advance(world, step)
        case ReadUpgrade():
            _finish_script(world, step)
        case RunTransfer():
            _transfer(world, step)
        case RecreatePod() | Delete(kind="Pod"):
            world.end_pod(step.name)
        case Delete():
            _delete(world, step)
        case ForgetState():
            for kind, name, _ in step.objects:
                world.remove(kind, step.namespace, name)
        case ReleaseLock():
            state = world.observed.known_state
            locks = tuple(lock for lock in state.locks if lock != step.lock)
            world.observed = replace(world.observed, patroni_state=replace(state, locks=locks))
        case PatchObject():
            _patch(world, step)
        case CheckTemplate() | ResizePod():
            _succeed(world, step)
        case CreateOperation():
            world.put("PostgresOperation", applied(step.manifest, None, world.uid()))
        case ForOperation():
            take_effect(world, step.step)
        case PatchDynamicConfiguration():
            _configure(world, step.patch)
            if step.expects:
                _obey_record(world)
        case _:
            _change_members(world, step)


def _change_members(world: World, step: Step) -> None:
    match step:
        case RestartMember() | RebuildMember():
            world.change_instances(
                lambda instance: started(world, instance) if instance.name == step.member else instance
            )
        case Switchover():
            promote_member(world, step.candidate)
        case Failover() | GrantLead():
            promote_member(world, step.member)
        case ConfigurePooler():
            _configure_pooler(world, step)
        case RequestBackup():
            _back_up(world, step)
        case SetSuperuserPassword():
            databases.accept_login(world)
        case _ if not isinstance(step, (*UNOBSERVED, Wait)):
            raise NotImplementedError(type(step).__name__)


def _adopt(world: World, step: Adopt) -> None:
    for adoption in step.adoptions:
        _apply(world, adoption.manifest)
    names = {name for name, _ in step.pods}
    world.change_instances(
        lambda instance: replace(instance, template=step.digest) if instance.name in names else instance
    )


def _succeed(world: World, step: CheckTemplate | ResizePod) -> None:
    """Finish the work of a node. In the model, every check passes and every node has room."""
    if isinstance(step, CheckTemplate):
        world.put("Pod", finished_pod(step.pods[0], world.uid()))
        return
    marks = {"annotations": {TEMPLATE_DIGEST: step.request.template, RESIZE: None}}
    world.change_instances(lambda instance: _patched_pod(instance, marks) if instance.name == step.name else instance)


def _adjust_volume(world: World, step: AdjustVolume) -> None:
    """Modify the volume. In the model, AWS finishes immediately."""
    claim = world.observed.all_claims[step.claim]
    annotations = {**claim.metadata.annotations, VOLUME_ADJUSTED: str(step.desired)}
    spec = {"resources": {"requests": {"storage": claim.spec.storage}}}
    kind = "PersistentVolumeClaim"
    world.put(kind, by_others(kind, step.claim, step.namespace, annotations, spec=spec))


def _configure_pooler(world: World, step: ConfigurePooler) -> None:
    changed = replace(step.gate, settings={**step.gate.settings, **step.settings})
    gates = tuple(changed if gate == step.gate else gate for gate in world.observed.gates)
    world.observed = replace(world.observed, gates=gates)


def _back_up(world: World, step: RequestBackup) -> None:
    """Make the members report a new backup."""
    if step.with_walg:
        world.change_instances(lambda one: _annotated(one, WALG_BACKUP, step.request))
        return
    patroni = world.observed.patroni
    if isinstance(patroni, PatroniCluster):
        now = {"backup": format_time(world.now)}
        now |= {"permanent": "the new backup", "answered": step.request} if step.keep else {}
        members = tuple(
            replace(member, tags={**member.tags, TAG: {**(member.tags.get(TAG) or {}), **now}})
            for member in patroni.members
        )
        world.observed = replace(world.observed, patroni=replace(patroni, members=members))


def _advance(world: World, step: SubmitJob) -> None:
    """Let a job reach its goal."""
    request = step.request
    phase = {Goal.PREPARE: Phase.READY, Goal.PAUSE: Phase.STOP, Goal.CANCEL: Phase.FAILED}.get(request.goal, Phase.DONE)
    if isinstance(step, ExchangeData | TakeOver):
        phase = Phase.DONE
        _upgrade(world, int(step.target))
    if isinstance(step, StartRestore) and step.arguments.no_server and phase is Phase.READY:
        _annotate_member(world, step.member, PREVIOUS_DATA, {"version": step.version, "identifier": request.id})
    _annotate_member(world, step.member, annotation_of(request.kind), report_of(request, phase, "all checks passed"))


def _finish_script(world: World, step: ReadUpgrade) -> None:
    """Let Spilo's upgrade script succeed."""
    _upgrade(world, int(world.manifest.spec.postgresql.version))
    _annotate_member(
        world, step.member, UPGRADE_SCRIPT_REPORT, Report(id=step.job, phase=Phase.DONE, message="upgraded")
    )


def _annotate_member(world: World, member: str, name: str, value: object) -> None:
    text = msgspec.json.encode(value).decode()
    world.change_instances(lambda one: _annotated(one, name, text) if one.name == member else one)


def _upgrade(world: World, version: int) -> None:
    """Set the major version of all members."""

    def changed(instance: Instance) -> Instance:
        status = replace(instance.status, server_version=version * 10000) if instance.status is not None else None
        return replace(instance, status=status)

    world.change_instances(changed)


def _drop_previous_data(world: World, step: DeletePreviousData | NameData) -> None:
    if isinstance(step, NameData):
        _upgrade(world, int(step.version))
    elif step.request.arguments_as(DeletionArguments).diverged:
        world.change_instances(lambda one: _without_diverged(one, step) if one.name == step.member else one)
        return
    world.change_instances(lambda instance: _annotated(instance, PREVIOUS_DATA, None))


def _without_diverged(instance: Instance, step: DeletePreviousData) -> Instance:
    if (member := instance.member) is None:
        return instance
    staying = [one._asdict() for one in member.diverged if one.name not in step.identifiers]
    return replace(instance, member=replace(member, tags={**member.tags, diverged.TAG: staying}))


def _transfer(world: World, step: RunTransfer) -> None:
    """Let the worker reach the requested stage."""
    phase = {Stage.FOLLOW: Phase.READY, Stage.SWITCH: Phase.SWITCHED}.get(step.request.stage, Phase.DONE)
    moved = {"database": "database"} if phase is Phase.SWITCHED else None
    report = report_of(step.request.as_job(TRANSFER), phase, str(phase), TransferResult(moved=moved))
    _annotate_member(world, step.member, annotation_of(TRANSFER), report)


def _annotated(instance: Instance, name: str, value: str | None) -> Instance:
    return _patched_pod(instance, {"annotations": {name: value}})


def _make_secret(world: World, step: CreateSecret | MakeCertificate) -> None:
    if isinstance(step, CreateSecret):
        world.put("Secret", created(step.manifest, world.uid()))
        return
    metadata = step.secret["metadata"]
    marks = {CERTIFICATE_HOSTS: ",".join(step.hosts), RENEW_AFTER: (world.now + RENEWED).isoformat()}
    world.put("Secret", by_others("Secret", metadata["name"], metadata["namespace"], marks))


def _apply(world: World, manifest: Manifest) -> None:
    kind, metadata = manifest["kind"], manifest["metadata"]
    if kind in SHARED_KINDS:
        names = world.observed.surroundings.get(kind, frozenset()) | {metadata["name"]}
        world.observed = replace(world.observed, surroundings={**world.observed.surroundings, kind: names})
        return
    previous = world.observed.child(kind, metadata["name"], metadata.get("namespace", ""))
    world.put(kind, applied(manifest, previous, world.uid()))


def _delete(world: World, step: Delete) -> None:
    """Delete an object. The cluster resource remains until its finalizer is removed."""
    resource = world.observed.resource
    if step.kind != "postgresql" or resource is None:
        world.remove(step.kind, step.namespace, step.name)
        return
    metadata = msgspec.structs.replace(resource.metadata, deletion_timestamp=world.now.isoformat())
    world.observed = replace(world.observed, resource=msgspec.structs.replace(resource, metadata=metadata))


def _patch(world: World, step: PatchObject) -> None:
    if step.kind == "Pod":
        metadata = step.patch.get("metadata") or {}
        world.change_instances(
            lambda instance: _patched_pod(instance, metadata) if instance.name == step.name else instance
        )
        if (pod := world.observed.child("Pod", step.name)) is not None:
            annotations = merged(dict(pod.metadata.annotations), metadata.get("annotations") or {})
            pod = msgspec.structs.replace(pod, metadata=msgspec.structs.replace(pod.metadata, annotations=annotations))
            if isinstance(pod, Pod) and step.subresource == "status":
                pod = msgspec.structs.replace(pod, status=msgspec.structs.replace(pod.status, **step.patch["status"]))
            world.put("Pod", pod)
    elif step.kind == "postgresql" and world.observed.resource is not None:
        resource = world.observed.resource
        finalizers = tuple(step.patch["metadata"].get("finalizers", resource.metadata.finalizers))
        annotations = merged(dict(resource.metadata.annotations), step.patch["metadata"].get("annotations", {}))
        changed = msgspec.structs.replace(resource.metadata, finalizers=finalizers, annotations=annotations)
        world.observed = replace(world.observed, resource=msgspec.structs.replace(resource, metadata=changed))
    elif "ownerReferences" in step.patch.get("metadata", {}):
        _patch_owners(world, step)
    elif KEPT_COPIES in step.patch.get("metadata", {}).get("annotations", {}):
        _record_copies(world, step)
    elif step.kind == "PersistentVolumeClaim":
        _patch_claim(world, step)
    elif step.kind == "ServiceAccount":
        world.observed = replace(world.observed, account_role=None)
    elif step.kind == "CertificateSigningRequest":
        asked = tuple(login for login in world.observed.logins if login.request != step.name)
        world.observed = replace(world.observed, logins=asked)
    elif step.kind == "Secret":
        databases.patch_secret(world, step)
    elif step.kind == "PostgresOperation":
        _patch_operation(world, step)
    elif step.kind not in VIEWS:
        raise NotImplementedError(f"a patch of {step.kind}")


def _patch_claim(world: World, step: PatchObject) -> None:
    claim: View = (present := world.observed.all_claims[step.name])
    changes = step.patch.get("metadata") or {}
    labels = merged(dict(claim.metadata.labels), changes.get("labels") or {})
    if "labels" not in changes:
        annotations = merged(dict(claim.metadata.annotations), changes.get("annotations") or {})
        size = step.patch.get("spec", {}).get("resources", {}).get("requests", {}).get("storage", present.spec.storage)
        spec = {"resources": {"requests": {"storage": size}}}
        claim = by_others(step.kind, step.name, step.namespace, annotations, spec=spec)
    world.put(
        step.kind, msgspec.structs.replace(claim, metadata=msgspec.structs.replace(claim.metadata, labels=labels))
    )


def _record_copies(world: World, step: PatchObject) -> None:
    if (claim := world.observed.all_claims.get(step.name) or world.observed.uncached_claims.get(step.name)) is not None:
        annotations = merged(dict(claim.metadata.annotations), step.patch["metadata"]["annotations"])
        metadata = msgspec.structs.replace(claim.metadata, annotations=annotations)
        world.put(step.kind, msgspec.structs.replace(claim, metadata=metadata))


def _patch_owners(world: World, step: PatchObject) -> None:
    if (view := world.observed.child(step.kind, step.name, step.namespace)) is not None:
        owners = msgspec.convert(step.patch["metadata"]["ownerReferences"], tuple[OwnerReference, ...])
        metadata = msgspec.structs.replace(view.metadata, owner_references=owners)
        world.put(step.kind, msgspec.structs.replace(view, metadata=metadata))


def _patch_operation(world: World, step: PatchObject) -> None:
    operation = world.observed.child(step.kind, step.name)
    if isinstance(operation, PostgresOperation) and "metadata" in step.patch:
        metadata = msgspec.structs.replace(operation.metadata, finalizers=tuple(step.patch["metadata"]["finalizers"]))
        world.put(step.kind, msgspec.structs.replace(operation, metadata=metadata))
    elif isinstance(operation, PostgresOperation):
        status = msgspec.convert(step.patch["status"], OperationStatus)
        world.put(step.kind, msgspec.structs.replace(operation, status=status))


def _patched_pod(instance: Instance, metadata: Manifest) -> Instance:
    annotations: dict[str, Any] = {**instance.annotations, **(metadata.get("annotations") or {})}
    annotations = {key: value for key, value in annotations.items() if value is not None}
    labels = {**(metadata.get("labels") or {})}
    reads = labels.pop(READS, instance.reads) or ""
    role = instance.role if None not in labels.values() else ""
    return replace(
        instance,
        annotations=annotations,
        template=annotations.get(TEMPLATE_DIGEST, instance.template),
        flagged=is_flagged(annotations),
        role=role,
        reads=reads,
    )


def _obey_record(world: World) -> None:
    """Let the servers take the role, and show the record, that Patroni's configuration has."""
    is_standby = world.observed.dynamic.get("standby_cluster")
    leader = world.observed.leader.name if world.observed.leader is not None and not is_standby else ""
    servers = {
        name: replace(server, accepts_writes=name == leader, replayed=server.position.lsn, shows_record=True)
        for name, server in world.observed.servers.items()
    }
    world.observed = replace(world.observed, servers=servers)


def _configure(world: World, patch: Manifest) -> None:
    patroni = world.observed.patroni
    if isinstance(patroni, Unknown) or isinstance(patroni.dynamic, Unknown):
        return
    previous = (patroni.dynamic.get("postgresql") or {}).get("parameters") or {}
    parameters = (patch.get("postgresql") or {}).get("parameters") or {}
    pending = tuple(
        PendingChange(name, _printed(name, previous.get(name)), _printed(name, value))
        for name, value in parameters.items()
        if name in RESTART_PARAMETERS
    )
    changed = replace(patroni, dynamic=merged(patroni.dynamic, patch), paused=bool(patch.get("pause", patroni.paused)))
    world.observed = replace(world.observed, patroni=changed)
    if pending:
        unreported = {instance.name: world.unreported.get(instance.name, ()) for instance in world.observed.instances}
        world.unreported = {name: (*changes, *pending) for name, changes in unreported.items()}


def _printed(name: str, value: Any) -> str:
    return PATRONI_DEFAULTS.get(name, "") if value is None else str(value)
