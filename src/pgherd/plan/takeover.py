"""Taking over a cluster that the reference operator runs (spec objects 16.1).

Invariant: a crash at any moment loses nothing, and a pod of a cluster that is as wanted gets an annotation and nothing
else. So each pod is marked with what it was made from before the reference's StatefulSet is overwritten: with the
digest of our template when the pod may stay, or with the rolling update flag when the reference itself would have
recreated it.

All objects that are as wanted become ours in one step. Objects that differ are written by their own concerns, and the
reason names the fields that differ; what counts as a difference is the reference's rule
(:mod:`pgherd.plan.comparison.zalando_template`). Once an object bears our annotation, digests decide, as everywhere.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.databases.secrets import RoleOrigin, desired_role_secret, role_secrets
from pgherd.desired.logical_backup import desired_backup_job
from pgherd.desired.names import ServiceRole
from pgherd.desired.network.disruption_budgets import desired_critical_budget, desired_primary_budget
from pgherd.desired.network.endpoints import desired_adopted, desired_master_endpoints
from pgherd.desired.network.services import desired_service
from pgherd.desired.pods.security import TAKEN_OVER
from pgherd.desired.poolers.deployment import desired_pooler
from pgherd.desired.poolers.needs import pooler_user, poolers
from pgherd.desired.streams.event_streams import desired_event_streams
from pgherd.facts.instances import ROLLING_UPDATE_FLAG, ROLLING_UPDATE_REASON, TEMPLATE_DIGEST
from pgherd.facts.observed import Observed
from pgherd.plan.apply import is_foreign
from pgherd.plan.children.pooler_annotations import with_present_annotations
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.template import template_of
from pgherd.plan.comparison.zalando_children import child_differences
from pgherd.plan.databases.secrets import without_content
from pgherd.plan.members.zalando_statefulset import is_unmarked, pod_reasons, statefulset_differences, unmarked_pods
from pgherd.plan.steps import Adopt, Adoption, Manifest, PatchObject, Step


def plan_takeover(cluster: Cluster) -> Iterator[Step]:
    adoptions = [
        Adoption(manifest=manifest, as_it_is=manifest["kind"] == "Deployment")
        for manifest in _wanted(cluster)
        if (current := cluster.live(manifest)) is not None
        and not current.metadata.deleting
        and is_foreign(current)
        and not child_differences(current, manifest)
    ]
    current = cluster.observed.statefulset
    pods: tuple[tuple[str, str], ...] = ()
    if current is not None and is_foreign(current) and not statefulset_differences(cluster, current):
        adoptions.append(Adoption(manifest=cluster.statefulset))
        pods = tuple((instance.name, instance.uid) for instance in unmarked_pods(cluster, current))
    if adoptions:
        yield Adopt(
            reason="the former operator made them, and they are as wanted",
            cluster=cluster.observed.key.name,
            namespace=cluster.observed.key.namespace,
            adoptions=tuple(adoptions),
            pods=pods,
            digest=template_of(cluster.statefulset) if pods else "",
        )


def _wanted(cluster: Cluster) -> Iterator[Manifest]:
    """All that a cluster has but the StatefulSet and what is shared, as its concerns apply it."""
    ctx = cluster.context
    endpoints, job = desired_master_endpoints(ctx), desired_backup_job(ctx)
    yield from (manifest for manifest in (endpoints, job) if manifest is not None)
    for role_secret in role_secrets(ctx):
        if role_secret.role in ctx.unusable_secrets:
            continue
        secret = desired_role_secret(ctx, role_secret)
        yield secret if role_secret.origin is RoleOrigin.INFRASTRUCTURE else without_content(secret)
    for role in (ServiceRole.MASTER, ServiceRole.REPLICA):
        yield desired_service(ctx, role)
    yield desired_primary_budget(ctx)
    yield desired_critical_budget(ctx)
    yield from (manifest for manifest in desired_adopted(ctx) if manifest["metadata"].keys() - {"name", "namespace"})
    users_known = pooler_user(ctx) not in ctx.unusable_secrets and not ctx.infrastructure_roles_unread
    for role in poolers(ctx) if users_known else ():
        for manifest in desired_pooler(ctx, role):
            is_deployment = manifest["kind"] == "Deployment"
            yield with_present_annotations(cluster, manifest) if is_deployment else manifest
    if ctx.event_streams_installed:
        yield from desired_event_streams(ctx)


def was_taken_over(observed: Observed) -> bool:
    """Whether another operator made the cluster: seen by what it wrote, later by our mark.

    The mark stands on two objects, of which one may be replaced while the other stays.
    """
    views = (observed.statefulset, observed.child("Service", observed.key.name))
    return any(is_foreign(view) or TAKEN_OVER in view.metadata.annotations for view in views if view is not None)


def plan_marks(cluster: Cluster) -> Iterator[Step]:
    """What is written on pods before a StatefulSet without our digest is: the flag, or the digest of what is wanted.

    A StatefulSet that is adopted as it is brings the digests of its pods along.
    """
    current = cluster.observed.statefulset
    if (
        current is None
        or not is_unmarked(current)
        or (is_foreign(current) and not statefulset_differences(cluster, current))
    ):
        return
    reasons = pod_reasons(cluster, current)
    digest = template_of(cluster.statefulset)
    for instance in unmarked_pods(cluster, current):
        marks = (
            {ROLLING_UPDATE_FLAG: "true", ROLLING_UPDATE_REASON: ", ".join(reasons)}
            if reasons
            else {TEMPLATE_DIGEST: digest}
        )
        yield PatchObject(
            reason=f"it was made from another template: {', '.join(reasons)}" if reasons else "it is as wanted",
            kind="Pod",
            namespace=cluster.observed.key.namespace,
            name=instance.name,
            uid=instance.uid,
            patch={"metadata": {"annotations": marks}},
            what="ask for a rolling update" if reasons else "mark as up to date",
        )
