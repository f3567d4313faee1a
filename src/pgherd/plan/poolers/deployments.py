"""Connection poolers: user list, Deployment, service (spec objects 9). The Deployment replaces its pods by itself.

A change is complete when all pods have the new template.

When PgBouncer moves into the database pods or back, it stays reachable: the Service switches once all new pods are
ready, and the old pods are removed after that.

Pooler pods with the rolling update flag are deleted one at a time, and their Deployment replaces them.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from pgherd.desired.databases.pooler_lookup import desired_lookup
from pgherd.desired.names import ServiceRole, pooler_name
from pgherd.desired.poolers.container import PLACES
from pgherd.desired.poolers.deployment import ONE_AT_A_TIME, desired_pooler
from pgherd.desired.poolers.settings import poolers, runs_beside_postgresql, unknown_users
from pgherd.desired.poolers.user_list import desired_version
from pgherd.errors import Fault
from pgherd.facts.instances import is_flagged
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.view import fields
from pgherd.facts.objects.workloads import Deployment
from pgherd.facts.poolers import LABEL
from pgherd.plan.apply import difference, is_foreign, other_program, plan_apply
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.template import flag_in_template
from pgherd.plan.plan import Blocked
from pgherd.plan.poolers.pods import replaces_pods, with_template_digest
from pgherd.plan.poolers.settings import with_present_template
from pgherd.plan.poolers.user_lists import template_version
from pgherd.plan.rollout_slots import held_back
from pgherd.plan.steps import Apply, Delete, Manifest, Step, Wait

RECHECK = 10.0
_PRIORITY_CLASS = ("podPriorityClassName", "pod_priority_class_name")


def plan_poolers(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Reconcile the poolers. They stay unchanged while their users are unknown or hibernation is starting."""
    if cluster.postgresql.spec.hibernated and cluster.observed.instances:
        yield Wait(reason="poolers stop after the last member", seconds=RECHECK)
        return
    reason = unknown_users(cluster.context)
    for role in poolers(cluster.context):
        if reason:
            yield Blocked(f"the connection pooler ({role.value})", reason)
            continue
        for manifest in desired_pooler(cluster.context, role):
            if manifest["kind"] == "Service" and (missing := _missing_pods(cluster, role)):
                yield Blocked(f"switch Service/{manifest['metadata']['name']} to the new pods", missing)
                continue
            if removal := _removal_of_other_program(cluster, manifest):
                yield removal
                continue
            if manifest["kind"] == "Deployment":
                manifest = _with_digest(cluster, _with_room(cluster, with_present_template(cluster, manifest)))
            for step in plan_apply(cluster, manifest):
                yield _with_impact(cluster, role, step)
    yield from _flagged_pods(cluster)
    yield from _rollouts(cluster)


def _removal_of_other_program(cluster: Cluster, manifest: Manifest) -> Step | None:
    """Make room for our Deployment. The Zalando operator, too, overwrites one that has the pooler's name."""
    current = cluster.live(manifest)
    if current is None or not (containers := other_program(cluster, manifest)):
        return None
    if current.metadata.deleting:
        return Wait(reason=f"Deployment/{current.metadata.name} is being replaced", seconds=RECHECK)
    return Delete(
        reason=f"it has the pooler's name and labels, but other containers ({containers})",
        kind="Deployment",
        namespace=current.metadata.namespace,
        name=current.metadata.name,
        uid=current.metadata.uid,
        ends_pooler=True,
    )


def _rollouts(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Wait for each Deployment until its own deadline, and report pods that do not start."""
    desired = {pooler_name(cluster.context, role) for role in poolers(cluster.context)}
    for pooler in cluster.observed.poolers:
        if not pooler.rolling or pooler.name not in desired or runs_beside_postgresql(cluster.context):
            continue
        if pooler.problem:
            yield Blocked(f"the rollout of Deployment/{pooler.name}", pooler.problem)
        if not pooler.late:
            yield Wait(reason=f"connection pooler {pooler.name} is rolling out", seconds=RECHECK)


def _with_room(cluster: Cluster, manifest: Manifest) -> Manifest:
    """Give up the surge once the scheduler reports that an old pod keeps the new one off a node.

    Otherwise the strategy alone is no reason to write a Deployment. If that was adopted with the Zalando operator's
    template, any write would replace its pods.
    """
    name = manifest["metadata"]["name"]
    is_crowded = any(
        pooler.name == name and pooler.rolling and "anti-affinity" in pooler.trouble
        for pooler in cluster.observed.poolers
    )
    if is_crowded:
        return {**manifest, "spec": {**manifest["spec"], "strategy": ONE_AT_A_TIME}}
    plain = {**manifest, "spec": {key: value for key, value in manifest["spec"].items() if key != "strategy"}}
    return manifest if _differs(cluster, _with_digest(cluster, plain)) else plain


def _with_digest(cluster: Cluster, manifest: Manifest) -> Manifest:
    """Add the digest of the template, unless that would be the only reason for a write."""
    current = cluster.live(manifest)
    is_being_adopted = current is not None and is_foreign(current)
    return with_template_digest(manifest) if _differs(cluster, manifest) and not is_being_adopted else manifest


def _differs(cluster: Cluster, manifest: Manifest) -> bool:
    return bool(difference(cluster.live(manifest), manifest, cluster.observed.learned))


def _flagged_pods(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Delete one flagged pod of each pooler, after the previous one has drained and its replacement is ready."""
    pods = [pod for pod in cluster.observed.children.get("Pod", {}).values() if isinstance(pod, Pod)]
    for pooler in cluster.observed.poolers:
        own = [pod for pod in pods if pod.metadata.labels.get(LABEL) == pooler.name]
        flagged = [pod for pod in own if is_flagged(pod.metadata.annotations)]
        if not flagged:
            continue
        deployment = cluster.observed.child("Deployment", pooler.name)
        if isinstance(deployment, Deployment) and (futile := flag_in_template("Deployment", deployment)):
            yield Blocked(f"replace the flagged pods of {pooler.name}", futile, alarm=True)
            continue
        first = min(flagged, key=lambda pod: (pod.ready, pod.metadata.name))
        missing = sum(pod.ready for pod in own) < pooler.desired
        if any(pod.metadata.deleting for pod in own) or (first.ready and missing):
            yield Wait(reason=f"the pods of {pooler.name} are replaced one at a time", seconds=RECHECK)
            continue
        yield Delete(
            reason="it carries the rolling update flag",
            kind="Pod",
            namespace=first.metadata.namespace,
            name=first.metadata.name,
            uid=first.metadata.uid,
            ends_pooler=True,
        )


def _missing_pods(cluster: Cluster, role: ServiceRole) -> str:
    """Return why the Service cannot switch to its new pods yet; empty if it can or does not need to."""
    ctx, name = cluster.context, pooler_name(cluster.context, role)
    beside = runs_beside_postgresql(ctx)
    if cluster.observed.child("Service", name) is None or beside == (name in ctx.sidecar_services):
        return ""
    if beside:
        container = PLACES[role].container
        without = [one.name for one in cluster.observed.instances if container not in one.images or not one.ready]
        return f"PgBouncer does not run in {', '.join(without)} yet" if without else ""
    pooler = next((one for one in cluster.observed.poolers if one.name == name), None)
    return "" if pooler is not None and pooler.ready >= pooler.desired else "its pods are not ready yet"


def _with_impact(cluster: Cluster, role: ServiceRole, step: Step) -> Step | Blocked:
    current = cluster.live(step.manifest) if isinstance(step, Apply) else None
    if not isinstance(step, Apply) or not isinstance(current, Deployment) or not replaces_pods(current, step.manifest):
        return step
    if cluster.postgresql.spec.hibernated:
        return step  # its clients have lost their database already
    if fault := _breaks_new_pods(cluster, current):
        return Blocked(f"replace the pods of {step.subject}", str(fault))
    # Pods whose password the server refuses cannot wait for a maintenance window.
    is_locked_out = template_version(current).lockouts < desired_version(cluster.context, role).lockouts
    held = None if is_locked_out else held_back(cluster, "pooler_update", f"replace the pods of {step.subject}")
    return held or replace(step, replaces_poolers=True)


def _breaks_new_pods(cluster: Cluster, current: Deployment) -> Fault | None:
    """Return why new pods would not start, or would become ready and then refuse the present pods' clients."""
    missing = cluster.context.verdicts.against_new_pods
    if missing is not None and (missing.path.startswith("spec.tls") or missing.path.endswith(_PRIORITY_CLASS)):
        return missing
    lookup = desired_lookup(cluster.context)
    if not isinstance(lookup, Fault):
        return None
    containers = fields(current.spec.template)["spec"]["containers"]
    has_schema = any({"name": "PGSCHEMA", "value": lookup.value} in one.get("env", ()) for one in containers)
    return None if has_schema else lookup
