"""Tears down a cluster, based on the objects that still exist.

Invariant: no pass depends on the progress of an earlier one. Each plan deletes the first group of children that still
exists, and the next group waits until it is gone. The order is the Zalando operator's (spec lifecycle 2.6). Pods are
deleted before Patroni's objects: a running Patroni would recreate them, and a later cluster with the same name would
start from stale state. The finalizer is removed last, so an interrupted deletion resumes.

The leader's pod is deleted after the other pods are gone. Otherwise a replica would be promoted, and the newest data
would no longer be on the volume marked for it. The wait for a pod on a dead node is limited, and so is that for
standby clusters after a switchover (:mod:`pgherd.plan.stopping.consumers`).

A child must have our labels, and must either have an expected name or have been applied by pgherd. This includes the
claims of members removed long ago, and excludes objects to which a user added our labels. Claims and Secrets stay for
a new cluster with the same name if the configuration says so, or if they may have the only copy of the data
(:mod:`pgherd.plan.deletion.only_copy`). The preparation for that runs first (:mod:`pgherd.plan.stopping.last_leader`).

Clusters with the same name can have Secrets in each other's namespaces (:mod:`pgherd.facts.secret_owner`). A Secret
whose owner is uncertain is kept and reported.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime

from pgdiagnosis.units import quantity
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.context import Context
from pgherd.desired.databases.secrets import role_secrets
from pgherd.desired.names import (
    backup_job_names,
    critical_budget_name,
    expand,
    primary_budget_name,
    proof_job_name,
    replica_budget_name,
)
from pgherd.desired.template_check import NAME_SUFFIX
from pgherd.facts.deletion_protection import is_protected, refusal
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.view import View
from pgherd.facts.observed import Observed
from pgherd.facts.secret_owner import claimed_by
from pgherd.facts.temporary_clone import awaits_refresh
from pgherd.facts.volumes import volume_kinds
from pgherd.facts.volumes.member_volumes import MemberVolumes
from pgherd.plan.deletion.free_name import frees_name, plan_free_name
from pgherd.plan.deletion.only_copy import keeps_data, label_claims
from pgherd.plan.operations import transfer
from pgherd.plan.operations.cancellation import release_operation
from pgherd.plan.plan import Blocked, Plan, Section
from pgherd.plan.secrets.secret_access import controller_of
from pgherd.plan.steps import Delete, PatchObject, Step, Switchover, Wait
from pgherd.plan.stopping.consumers import await_consumers, record_consumers
from pgherd.plan.stopping.last_leader import awaits_member_0, before_deletion
from pgherd.plan.store_steps import DeleteWithKeys
from pgjobs.free_name import record_name
from pgjobs.keys import SECRET_CLUSTER

FINALIZER = "postgres-operator.acid.zalan.do"
DELETED = "the cluster was deleted"
ALL_GONE = "all children are gone"
UNMANAGED = (
    "the resource was deleted although it has spec.deletionProtection, so the database keeps running without the "
    "operator. To fix: apply its manifest again"
)
RELEASE = "remove the finalizer"
RECHECK = 30.0
"""Seconds; every deletion also arrives as an event."""
HANGS = 60.0
"""Seconds past its grace period after which the deletion stops waiting for a pod."""


@dataclass(frozen=True)
class Group:
    """Kinds that are deleted together. With ``orphan``, the deletion does not cascade."""

    kinds: tuple[str, ...]
    orphan: bool = False
    destroys_data: bool = False


def groups(observed: Observed, config: OperatorConfiguration) -> Iterator[Group]:
    """Yield the groups in deletion order. A temporary clone is deleted completely, but a refresh keeps its Secrets."""
    kubernetes, everything = config.kubernetes, observed.is_temporary_clone
    resource = observed.resource
    is_refreshed = resource is not None and resource.metadata.deleting and awaits_refresh(resource)
    yield Group(("FabricEventStream", "PostgresOperation"))
    yield Group(("CronJob",))
    yield Group(("StatefulSet",), orphan=True)
    yield Group(("Pod",))
    is_kept = keeps_data(observed, config)
    if (kubernetes.enable_persistent_volume_claim_deletion and not is_kept) or everything:
        yield Group(("PersistentVolumeClaim",), destroys_data=True)
    if ((kubernetes.enable_secrets_deletion and not is_kept) or everything) and not is_refreshed:
        yield Group(("Secret",))
    yield Group(("PodDisruptionBudget", "NetworkPolicy"))
    yield Group(("Service", "Endpoints", "ConfigMap"))
    yield Group(("Deployment",))


def protection(observed: Observed, config: OperatorConfiguration, today: str) -> Blocked | None:
    """Block the deletion if the manifest forbids it, or if a required annotation is missing (spec api 5.1).

    ``today`` is the date in UTC, ``YYYY-MM-DD``.
    """
    resource = observed.resource
    if is_protected(resource):
        return Blocked("deletion", refusal(observed.key))
    if observed.is_temporary_clone:
        return None
    return unconfirmed(observed.key.name, resource.metadata.annotations if resource else {}, config, today)


def unconfirmed(name: str, annotations: Mapping[str, str], config: OperatorConfiguration, today: str) -> Blocked | None:
    """Check delete protection from the name and annotations of a resource."""
    for key, value in confirmation(name, config, today).items():
        if annotations.get(key) != value:
            return Blocked("deletion", f"the resource lacks the annotation {key}: {value!r}")
    return None


def confirmation(name: str, config: OperatorConfiguration, today: str) -> dict[str, str]:
    """The annotations with which a resource may be deleted today."""
    options = config.kubernetes
    desired = {options.delete_annotation_date_key: today, options.delete_annotation_name_key: name}
    return {key: value for key, value in desired.items() if key}


def plan_deletion(observed: Observed, config: OperatorConfiguration, now: datetime, *, gone: bool = False) -> Plan:
    """Plan the next part of the tear-down; without steps and without blocks it is complete. ``now`` is in UTC.

    With ``gone``, the resource no longer exists: ``observed`` has its last known state, and there is no finalizer.
    """
    if is_protected(observed.resource):
        return Plan(observed.key, (Section("deletion", tuple(_leave_running(observed, gone=gone))),))
    if blocked := protection(observed, config, now.date().isoformat()):
        return Plan(observed.key, (Section("deletion", blocked=(blocked,)),))
    first = (*_labels(observed, config), *before_deletion(observed, config))
    if any(isinstance(step, Switchover) for step in first):
        return Plan(observed.key, (Section("deletion", (*record_consumers(observed), *first)),))
    steps = (*first, *_next_group(observed, config, now))
    # Sections of their own, so that their failure does not stop the deletion.
    others = {"transfers": tuple(transfer.before_deletion(observed))}
    if steps:  # a namespace that is being deleted refuses this, and the deletion must still end
        others["free name"] = tuple(plan_free_name(observed, config))
    elif not gone:
        left = sorted(_left(observed, config)) if config.kubernetes.enable_secrets_deletion else []
        steps = tuple(_release(observed, ALL_GONE, *left))
    sections = (Section(name, found) for name, found in others.items() if found)
    return Plan(observed.key, (*sections, Section("deletion", steps)))


def _labels(observed: Observed, config: OperatorConfiguration) -> Iterator[Step]:
    """Label the claims that stay without a person's decision. Those that are deleted need no change."""
    if not any(group.destroys_data for group in groups(observed, config)):
        yield from label_claims(observed, is_only_copy=keeps_data(observed, config))


def describe_kept(observed: Observed) -> str:
    """Say which volumes a deletion has left, and what the user can do."""
    key, claims = observed.key, ", ".join(claim.metadata.name for claim in observed.volumes.retained.values())
    return (
        f"the Secrets and the volumes {claims} stay, because they may have the only copy of the data. Apply the "
        f"manifest again to get it back. To destroy it: pgherd delete -n {key.namespace} {key.name}"
    )


def _leave_running(observed: Observed, *, gone: bool) -> Iterator[Step]:
    """Delete nothing, and let the resource go, so that its manifest can be applied again."""
    for operation in observed.operations or ():
        if operation.metadata.deleting:
            yield from release_operation(operation, DELETED)
    if not gone:
        yield from _release(observed, UNMANAGED)


def _next_group(observed: Observed, config: OperatorConfiguration, now: datetime) -> Iterator[Step]:
    last = awaits_member_0(observed, config) or (_last_pod(observed, now),)
    for group in groups(observed, config):
        if views := members_of(group, observed, config):
            for kind, view in views:
                yield from release_operation(view, DELETED)
                if view.metadata.deleting or (kind == "Pod" and view.metadata.name in last):
                    continue
                is_leader = kind == "Pod" and observed.leader is not None and observed.leader.name == view.metadata.name
                waits = tuple(await_consumers(observed, now)) if is_leader else ()
                yield from waits or (_with_keys(observed, _delete(kind, view, group)),)
            yield Wait(
                reason=f"{quantity(len(views), 'object')} {'are' if views[1:] else 'is'} being deleted", seconds=RECHECK
            )
            return


def members_of(group: Group, observed: Observed, config: OperatorConfiguration) -> list[tuple[str, View]]:
    """Return the kind and view of each existing object in the group that is deleted with the cluster."""
    return [
        (kind, view)
        for kind in group.kinds
        for view in observed.children.get(kind, {}).values()
        if not (kind == "Secret" and stays_because(view, observed, config))
        and not (view.metadata.name == record_name(observed.key.name) and frees_name(observed, config))
        and (view.metadata.ownership or is_ours(kind, view.metadata.name, observed.key.name, config))
    ]


def stays_because(secret: View, observed: Observed, config: OperatorConfiguration) -> str:
    """Return why a Secret with this cluster's label or name is kept; empty if it is deleted."""
    metadata = secret.metadata
    if controller := controller_of(secret, observed):
        return f"{controller} controls it"
    claimed = claimed_by(secret)
    if claimed:
        return "" if claimed == str(observed.key) else f"it belongs to cluster {claimed}"
    if metadata.namespace != observed.key.namespace:
        return f"no annotation {SECRET_CLUSTER} says that it belongs to this cluster"
    if (
        metadata.ownership
        or not config.kubernetes.enable_cross_namespace_secret
        or _is_desired(secret, observed, config)
    ):
        return ""
    user = re.fullmatch(_secret_pattern(observed.key.name, config, "(.+)"), metadata.name)
    if user is None or not (user[1].startswith(f"{metadata.namespace}.") or user[1].endswith("-user")):
        return ""
    return "it may belong to a cluster of the same name in another namespace"


def _is_desired(secret: View, observed: Observed, config: OperatorConfiguration) -> bool:
    """True if the manifest needs this Secret in this namespace."""
    manifest = observed.manifest
    if not isinstance(manifest, Postgresql):
        return False
    place = (secret.metadata.namespace, secret.metadata.name)
    context = Context(postgresql=manifest, config=config, infrastructure_roles=observed.named.infrastructure_roles)
    return any((secret.namespace, secret.name) == place for secret in role_secrets(context))


def is_ours(kind: str, name: str, patroni: str, config: OperatorConfiguration) -> bool:
    """True if pgherd or Patroni creates an object of this kind and name for the cluster."""
    mine = re.escape(patroni)
    match kind:
        case "PostgresOperation":
            return True  # it names the cluster itself
        case "PersistentVolumeClaim":
            return any(MemberVolumes(patroni, kind=one).ordinal_of(name) is not None for one in volume_kinds.KINDS)
        case "Pod":
            pattern = rf"{mine}(-\d+|{NAME_SUFFIX})"
        case "Secret":
            pattern = rf"{_secret_pattern(patroni, config)}|{mine}-(pooler(-repl)?-u|certificate|authority)"
        case "Service" | "Endpoints" | "ConfigMap":
            pattern = rf"{mine}(-repl|-config|-leader|-sync|-failover|-pooler|-pooler-repl)?|{record_name(mine)}"
        case "StatefulSet":
            pattern = mine
        case "NetworkPolicy":
            pattern = rf"{mine}(-patroni)?"
        case "Deployment":
            pattern = rf"{mine}-pooler(-repl)?"
        case "CronJob":
            pattern = "|".join(map(re.escape, (*backup_job_names(patroni, config), proof_job_name(patroni))))
        case "PodDisruptionBudget":
            ours = (primary_budget_name(patroni, config), critical_budget_name(patroni), replica_budget_name(patroni))
            pattern = rf"{'|'.join(map(re.escape, ours))}|{mine}-pooler(-repl)?"
        case _:
            return False
    return re.fullmatch(pattern, name) is not None


def _secret_pattern(patroni: str, config: OperatorConfiguration, user: str = ".+") -> str:
    """A regular expression for the credential Secrets of any role."""
    template = config.kubernetes.secret_name_template
    before, _, after = expand(
        template, username="\0", cluster=patroni, tprkind="postgresql", tprgroup="acid.zalan.do"
    ).partition("\0")
    return rf"{re.escape(before)}{user}{re.escape(after)}"


def _last_pod(observed: Observed, now: datetime) -> str:
    """Return the leader's pod, by Patroni or by role label, while it must wait for other pods; otherwise empty."""
    leader = observed.leader or next((instance for instance in observed.instances if instance.role == "master"), None)
    if leader is None:
        return ""
    others = (pod for pod in observed.pods if pod.metadata.name != leader.name)
    return leader.name if any(not _hangs(pod, now) for pod in others) else ""


def _hangs(pod: Pod, now: datetime) -> bool:
    """True if the pod is stuck terminating. Its deletion timestamp already includes the grace period."""
    due = pod.metadata.deletion_timestamp
    return due is not None and (now - datetime.fromisoformat(due)).total_seconds() > HANGS


def _delete(kind: str, view: View, group: Group) -> Delete:
    metadata = view.metadata
    return Delete(
        reason=DELETED,
        kind=kind,
        namespace=metadata.namespace,
        name=metadata.name,
        uid=metadata.uid,
        propagation="Orphan" if group.orphan else "Background",
        destroys_data=group.destroys_data,
    )


def _with_keys(observed: Observed, step: Delete) -> Delete:
    """Let a running member on etcd take the cluster's keys with it, as Patroni's objects go with the cluster."""
    member = next((one for one in observed.instances if step.kind == "Pod" and one.name == step.name), None)
    store = observed.store_of(step.name)
    if member is None or member.status is None or store is None or not store.is_etcd:
        return step
    return DeleteWithKeys(**vars(step), address=member.address)


def _release(observed: Observed, reason: str, *left: str) -> Iterator[Step]:
    resource = observed.resource
    if resource is not None and FINALIZER in resource.metadata.finalizers:
        yield PatchObject(
            reason="; ".join((reason, *left)),
            kind="postgresql",
            namespace=observed.key.namespace,
            name=observed.key.name,
            patch={"metadata": {"finalizers": [name for name in resource.metadata.finalizers if name != FINALIZER]}},
            what=RELEASE,
            is_warning=bool(left),
            resource_version=resource.metadata.resource_version,
        )


def _left(observed: Observed, config: OperatorConfiguration) -> Iterator[str]:
    """Describe the objects that are kept although a user may expect them to be deleted."""
    for secret in observed.children.get("Secret", {}).values():
        if reason := stays_because(secret, observed, config):
            yield f"Secret {secret.metadata.namespace}/{secret.metadata.name} stays: {reason}"
    elsewhere = "Endpoints" if config.kubernetes_use_configmaps or config.etcd_host else "ConfigMap"
    for kind, reason in observed.unread.items():
        if kind not in (elsewhere, "PostgresOperation"):
            yield f"{kind} stays: it cannot be read ({reason})"
