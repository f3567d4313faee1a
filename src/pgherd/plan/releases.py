"""Derives which pods, volumes and previous data a step releases, and asks whether it may.

:mod:`pgherd.plan.volumes.last_copy` guards the cluster's data, and :mod:`pgherd.plan.previous_data` its previous data.

Invariant: every step passes :func:`obstacle_to` twice: in the planner, and in the executor with claims that were just
read. A step is judged by what it writes, whichever concern planned it. A kind of step that this module does not know
releases everything, so it cannot run on a cluster with data until it is listed here.

Only the teardown of a deleted cluster is exempt (:mod:`pgherd.plan.deletion.tear_down`).
"""

from __future__ import annotations

from pgherd.facts.objects.workloads import PodDisruptionBudget
from pgherd.facts.observed import Observed
from pgherd.plan import steps
from pgherd.plan.check_steps import CheckTemplate
from pgherd.plan.children.server_certificate import MakeCertificate
from pgherd.plan.databases.initialization import InitializeDatabase, InstallHelpers
from pgherd.plan.databases.rotation_steps import DrawLogin
from pgherd.plan.databases.sql_steps import SqlStep
from pgherd.plan.leadership.election import GrantLead
from pgherd.plan.members.resize import ResizePod
from pgherd.plan.operations import steps as operation_steps
from pgherd.plan.operations.steps import DeletePreviousData, ForOperation, RebuildMember, StartRestore, StartUpgrade
from pgherd.plan.poolers.settings import ConfigurePooler
from pgherd.plan.previous_data.decision import Cause, Deletion
from pgherd.plan.previous_data.guard import why_kept, why_not_delete
from pgherd.plan.previous_data.records import members_with_volumes, previous_copies
from pgherd.plan.steps import Adopt, Apply, Delete, Manifest, PatchObject, Step
from pgherd.plan.store_steps import ReleaseLock
from pgherd.plan.volumes.last_copy import (
    NOTHING,
    Release,
    dropped_volumes,
    needed_kinds,
    volumes_at_risk,
    why_not_release,
)
from pgherd.plan.volumes.provider import AdjustVolume

RELEASE_NOTHING = (
    SqlStep,
    AdjustVolume,
    CheckTemplate,
    ConfigurePooler,
    DrawLogin,
    GrantLead,
    InitializeDatabase,
    InstallHelpers,
    MakeCertificate,
    ReleaseLock,
    ResizePod,
    steps.CreateSecret,
    steps.ForgetState,
    steps.PatchDynamicConfiguration,
    steps.RestartMember,
    steps.SetSuperuserPassword,
    steps.Switchover,
    steps.Wait,
    operation_steps.AbandonTransfer,
    operation_steps.CopyBeside,
    operation_steps.CreateOperation,
    operation_steps.EndMigration,
    operation_steps.Failover,
    operation_steps.GiveUp,
    operation_steps.ReadUpgrade,
    operation_steps.RedirectSecrets,
    operation_steps.ReloadMember,
    operation_steps.RequestBackup,
    operation_steps.RunTransfer,
    # An upgrade or restore is judged when it starts. Holding it back halfway would block the cure too.
    operation_steps.ExchangeData,
    operation_steps.TakeOver,
)


def obstacle_to(observed: Observed, step: Step) -> str:
    """Return why the step would endanger the last copy of the data, or previous data; empty if it may run."""
    release = released_by(observed, step)
    return why_not_release(observed, release) or _why_not_discard(observed, step, release)


def why_not_remove(observed: Observed, statefulset: Manifest, replicas: int, *, stops: bool) -> str:
    """Return why previous data prevents that this StatefulSet is written with ``replicas``; otherwise empty.

    A cluster that only stops keeps its volumes for its next start.
    """
    live, stops = observed.statefulset, stops or not replicas
    if live is None or replicas >= live.spec.replicas or (stops and not _deletes_claims(statefulset)):
        return ""
    members = {f"{observed.key.name}-{ordinal}" for ordinal in range(replicas, live.spec.replicas)}
    return why_not_delete(observed, members, Deletion(Cause.SCALE_DOWN))


def _why_not_discard(observed: Observed, step: Step, release: Release) -> str:
    """Return why the step must not delete previous data, which the pod or Kubernetes may do for it."""
    match step:
        case ForOperation():
            return _why_not_discard(observed, step.step, release)
        case DeletePreviousData():
            copies = (kept for kept in previous_copies(observed) if kept.member == step.member)
            named = (kept for kept in copies if kept.copy.identifier in step.identifiers)
            reasons = [why_kept(observed, kept, step.deletion) for kept in named]
        case RebuildMember():
            return ""  # Patroni empties only the data directory
        case Apply() | Adopt():
            written = [step.manifest] if isinstance(step, Apply) else _adopted(step)
            sets = (one for one in written if one["kind"] == "StatefulSet")
            stops = observed.stop is not None
            reasons = [why_not_remove(observed, one, one["spec"]["replicas"], stops=stops) for one in sets]
        case _:
            reasons = [_why_not_erase(observed, member, Cause.MOVE) for member in sorted(release.erased)]
    for member in sorted(dropped_volumes(observed, release)) if release != NOTHING else ():
        if reason := _why_not_erase(observed, member, Cause.DELETED_CLAIM):
            reasons.append(f"{volumes_at_risk(observed)[member]}, and {reason}")
    return next(filter(None, reasons), "")


def _why_not_erase(observed: Observed, member: str, cause: Cause) -> str:
    """Ask about the loss of a member's volume. If the user has requested its rebuild, that is the cause."""
    requests = (one.spec for one in observed.operations or () if not one.is_finished and one.spec.approved is not False)
    is_rebuilt = any(one.action == "Rebuild" and one.arguments.get("member") == member for one in requests)
    return why_not_delete(observed, {member}, Deletion(Cause.REBUILD if is_rebuilt else cause))


def released_by(observed: Observed, step: Step) -> Release:
    """Return the pods and volumes that the step lets go, directly or through Kubernetes."""
    match step:
        case ForOperation():
            return released_by(observed, step.step)
        case Apply():
            return _by_apply(observed, step.manifest)
        case Adopt():
            parts = [_by_apply(observed, manifest) for manifest in _adopted(step)]
            removed = frozenset(member for part in parts for member in part.removed)
            return Release(removed=removed, erased=frozenset(member for part in parts for member in part.erased))
        case Delete():
            return _by_deletion(observed, step)
        case PatchObject():
            return NOTHING if _is_harmless(observed, step) else _everything(observed)
        case RebuildMember():
            return Release(erased=frozenset({step.member}))
        case DeletePreviousData():
            return NOTHING  # of the cluster's data. Its copies are judged apart.
        case StartUpgrade() | StartRestore():
            others_keep_data = step.only_check or (isinstance(step, StartRestore) and step.arguments.no_server)
            return NOTHING if others_keep_data else Release(only_copy=step.member)
    return NOTHING if isinstance(step, RELEASE_NOTHING) else _everything(observed)


def released_by_scaling(observed: Observed, statefulset: Manifest, replicas: int) -> Release:
    """Return the members that this StatefulSet removes if it is written with ``replicas``."""
    live = observed.statefulset
    removed = frozenset(
        instance.name
        for instance in observed.instances
        if instance.ordinal >= replicas and (live is None or instance.ordinal < live.spec.replicas)
    )
    return Release(removed=removed, erased=removed if _deletes_claims(statefulset) else frozenset())


def _deletes_claims(statefulset: Manifest) -> bool:
    return bool(statefulset["spec"].get("persistentVolumeClaimRetentionPolicy", {}).get("whenScaled") == "Delete")


def _adopted(step: Adopt) -> list[Manifest]:
    return [one.manifest for one in step.adoptions if not one.as_it_is]


def _by_apply(observed: Observed, manifest: Manifest) -> Release:
    match manifest["kind"]:
        case "StatefulSet":
            return released_by_scaling(observed, manifest, manifest["spec"]["replicas"])
        case "PodDisruptionBudget":
            spec = manifest["spec"]
            if not _protects(spec.get("minAvailable"), spec.get("maxUnavailable")):
                return _without_budget(observed, manifest["metadata"]["name"])
    return NOTHING


def _by_deletion(observed: Observed, step: Delete) -> Release:
    match step.kind:
        case "Pod":
            return Release(recreated=_pods(observed) & {step.name})
        case "PersistentVolumeClaim":
            members = members_with_volumes(observed)
            needed = ((member, kind) for member in members for kind in needed_kinds(observed, member))
            return Release(erased=frozenset(member for member, kind in needed if kind.claim_name(member) == step.name))
        case "StatefulSet" if step.propagation != "Orphan":
            return _everything(observed)
        case "PodDisruptionBudget":
            return _without_budget(observed, step.name)
    return NOTHING


def _is_harmless(observed: Observed, step: PatchObject) -> bool:
    """True unless the patch could end a member's pod or claim, as a new owner, phase or replica count can."""
    is_member = step.kind == "Pod" and step.name in _pods(observed)
    if not is_member and step.kind not in ("StatefulSet", "PersistentVolumeClaim", "PodDisruptionBudget"):
        return True
    harmless = ["metadata.annotations", "metadata.labels", "spec.resources"]
    if not _adds_owner(observed, step):
        harmless.append("metadata.ownerReferences")
    return all(path.startswith(tuple(harmless)) for path in steps.leaves(step.patch))


def _adds_owner(observed: Observed, step: PatchObject) -> bool:
    live = observed.child(step.kind, step.name)
    present = {owner.uid for owner in live.metadata.owner_references} if live is not None else set()
    return any(owner.get("uid") not in present for owner in step.patch.get("metadata", {}).get("ownerReferences") or ())


def _without_budget(observed: Observed, name: str) -> Release:
    """A drain may evict any member once a budget that protects it is relaxed."""
    budget = observed.child("PodDisruptionBudget", name)
    if isinstance(budget, PodDisruptionBudget) and _protects(budget.spec.min_available, budget.spec.max_unavailable):
        return Release(removed=_pods(observed))
    return NOTHING


def _protects(min_available: int | str | None, max_unavailable: int | str | None) -> bool:
    return bool(min_available) or max_unavailable == 0


def _everything(observed: Observed) -> Release:
    return Release(removed=_pods(observed), erased=frozenset(members_with_volumes(observed)))


def _pods(observed: Observed) -> frozenset[str]:
    return frozenset(instance.name for instance in observed.instances)
