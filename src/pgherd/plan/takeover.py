"""Takes over a cluster from the Zalando operator (spec objects 16.1).

Invariant: the takeover is safe to interrupt, and the pods of an up-to-date cluster only get an annotation. Each pod is
marked before the StatefulSet is overwritten: with our template digest if it can stay, or with the rolling update flag
if the Zalando operator would have recreated it.

All matching objects are adopted in one step. Other objects are written by their own concerns, with the differing fields
as the reason. The comparison follows the Zalando operator's rules (:mod:`pgherd.plan.comparison.zalando_template`).
Once an object has our annotation, digests are compared as usual. The desired state already has what the cluster keeps
(:mod:`pgherd.desired.inheritance`), and each step names the fields that it removes.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.databases.secrets import desired_role_secret, role_secrets
from pgherd.desired.logical_backup import desired_backup_job
from pgherd.desired.names import ServiceRole
from pgherd.desired.network.disruption_budgets import desired_critical_budget, desired_primary_budget
from pgherd.desired.network.endpoints import desired_adopted, desired_master_endpoints
from pgherd.desired.network.services import desired_service
from pgherd.desired.poolers.deployment import desired_pooler
from pgherd.desired.poolers.settings import pooler_user, poolers
from pgherd.desired.streams.event_streams import desired_event_streams
from pgherd.facts.objects.view import View
from pgherd.facts.observed import Observed
from pgherd.plan.annotate import annotate_member
from pgherd.plan.apply import is_foreign
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.template import template_of
from pgherd.plan.comparison.zalando_children import child_differences, keeps_its_spec, lost_fields, stale_owners
from pgherd.plan.databases.secrets import is_mirror, without_content
from pgherd.plan.members.zalando_statefulset import is_unmarked, pod_reasons, statefulset_differences, unmarked_pods
from pgherd.plan.poolers.settings import with_present_template
from pgherd.plan.steps import Adopt, Adoption, Manifest, Step
from pgjobs.keys import ROLLING_UPDATE_FLAG, ROLLING_UPDATE_REASON, TAKEN_OVER, TEMPLATE_DIGEST


def plan_takeover(cluster: Cluster) -> Iterator[Step]:
    if not any(is_foreign(child) for of_kind in cluster.observed.children.values() for child in of_kind.values()):
        return
    adoptions = [
        _adoption(current, manifest)
        for manifest in _desired(cluster)
        if (current := cluster.live(manifest)) is not None
        and not current.metadata.deleting
        and is_foreign(current)
        and not child_differences(current, manifest)
    ]
    current = cluster.observed.statefulset
    pods: tuple[tuple[str, str], ...] = ()
    if current is not None and is_foreign(current) and not statefulset_differences(cluster, current):
        adoptions.append(_adoption(current, cluster.statefulset))
        pods = tuple((instance.name, instance.uid) for instance in unmarked_pods(cluster, current))
    if adoptions:
        yield Adopt(
            reason="the Zalando operator created them, and they match the desired state",
            cluster=cluster.observed.key.name,
            namespace=cluster.observed.key.namespace,
            adoptions=tuple(adoptions),
            pods=pods,
            digest=template_of(cluster.statefulset) if pods else "",
        )


def _adoption(current: View, manifest: Manifest) -> Adoption:
    if keeps_its_spec(current):
        return Adoption(manifest=manifest, as_it_is=True, removes=stale_owners(current, manifest))
    return Adoption(manifest=manifest, removes=lost_fields(current, manifest))


def _desired(cluster: Cluster) -> Iterator[Manifest]:
    """Yield all desired children as their concerns apply them, except the StatefulSet and shared objects."""
    ctx = cluster.context
    endpoints, job = desired_master_endpoints(ctx), desired_backup_job(ctx)
    yield from (manifest for manifest in (endpoints, job) if manifest is not None)
    for role_secret in role_secrets(ctx):
        if role_secret.role in ctx.unusable_secrets:
            continue
        secret = desired_role_secret(ctx, role_secret)
        yield secret if is_mirror(ctx, role_secret) else without_content(secret)
    for role in (ServiceRole.MASTER, ServiceRole.REPLICA):
        yield desired_service(ctx, role)
    yield desired_primary_budget(ctx)
    yield desired_critical_budget(ctx)
    yield from (manifest for manifest in desired_adopted(ctx) if manifest["metadata"].keys() - {"name", "namespace"})
    users_known = pooler_user(ctx) not in ctx.unusable_secrets and not ctx.infrastructure_roles_unread
    for role in poolers(ctx) if users_known else ():
        for manifest in desired_pooler(ctx, role):
            is_deployment = manifest["kind"] == "Deployment"
            yield with_present_template(cluster, manifest) if is_deployment else manifest
    if ctx.event_streams_installed:
        yield from desired_event_streams(ctx)


def was_taken_over(observed: Observed) -> bool:
    """True if another operator created the cluster, as its field ownership or our annotation shows.

    The annotation is on two objects, so it survives the replacement of either one.
    """
    views = (observed.statefulset, observed.child("Service", observed.key.name))
    return any(is_foreign(view) or TAKEN_OVER in view.metadata.annotations for view in views if view is not None)


def plan_marks(cluster: Cluster) -> Iterator[Step]:
    """Give each pod the rolling update flag or the digest before a StatefulSet without our digest is overwritten.

    If the StatefulSet is adopted unchanged, the adoption step sets the digests instead.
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
        reason = f"it was created from another template: {', '.join(reasons)}" if reasons else "it is up to date"
        what = "ask for a rolling update" if reasons else "mark as up to date"
        yield annotate_member(cluster.observed, instance, marks, reason, what)
