"""Reconciles the members' disruption budgets (spec objects 7).

Invariant: the replicas' budget never holds a drain for good. Kubernetes evicts no pod that two budgets select, so it
gives way to any other budget. It also stops waiting for a replica that does not return.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta

from pgherd.desired.labels import full_labels, with_role
from pgherd.desired.names import ServiceRole, replica_budget_name
from pgherd.desired.network.disruption_budgets import (
    ONE_REPLICA,
    desired_critical_budget,
    desired_primary_budget,
    desired_replica_budget,
)
from pgherd.facts.objects.workloads import PodDisruptionBudget
from pgherd.facts.unknown import Unknown
from pgherd.plan.apply import plan_apply
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import Delete, Step, Wait
from pgjobs.keys import APPLIED, CRITICAL_OPERATION

KIND = "PodDisruptionBudget"
PATIENCE = timedelta(minutes=10)
"""Time for which an unavailable replica keeps the others from being evicted."""


def plan_disruption(cluster: Cluster) -> Iterator[Step]:
    ctx, name = cluster.context, replica_budget_name(cluster.context.name)
    view = cluster.observed.child(KIND, name)
    live = view if isinstance(view, PodDisruptionBudget) and APPLIED in view.metadata.annotations else None
    obstacle = _overlap(cluster, name) if desired_replica_budget(ctx) else "the cluster no longer needs it"
    if live and obstacle and not live.metadata.deleting:
        yield Delete(reason=obstacle, kind=KIND, namespace=ctx.namespace, name=name, uid=live.metadata.uid)
    # The primary's budget may select all members only after that of the replicas is gone.
    if live is None or ctx.config.kubernetes.pdb_master_label_selector is not False:
        yield from plan_apply(cluster, desired_primary_budget(ctx))
    yield from plan_apply(cluster, desired_critical_budget(ctx))
    if not obstacle and (live or not isinstance(cluster.observed.budgets, Unknown)):
        yield from _plan_replica_budget(cluster, live)


def _overlap(cluster: Cluster, own: str) -> str:
    """Name another budget that would select a member as a replica; empty if there is none."""
    observed, ctx = cluster.observed, cluster.context
    selectors = {} if isinstance(observed.budgets, Unknown) else dict(observed.budgets)
    cached = observed.children.get(KIND, {}).items()
    selectors |= {name: one.spec.selector for name, one in cached if isinstance(one, PodDisruptionBudget)}
    for labels in (full_labels(ctx), *(pod.metadata.labels for pod in observed.pods)):
        replica = with_role(ctx, dict(labels), ServiceRole.REPLICA)
        replica.pop(CRITICAL_OPERATION, None)
        if others := sorted(name for name, one in selectors.items() if name != own and one.selects(replica)):
            return f"the budget {others[0]} selects the replicas too"
    return ""


def _plan_replica_budget(cluster: Cluster, live: PodDisruptionBudget | None) -> Iterator[Step]:
    """Allow one more eviction after :data:`PATIENCE`, and take that back when a replica returns."""
    unavailable, left = ONE_REPLICA, timedelta()
    if live and isinstance(present := live.spec.max_unavailable, int):
        status = live.status
        enough = status.expected_pods - status.current_healthy + 1 if status.expected_pods else present
        since = status.refuses_since if status.current_healthy and enough > present else None
        left = since + PATIENCE - cluster.now if since else left
        unavailable = max(ONE_REPLICA, enough if since and left <= timedelta() else min(present, enough))
    if manifest := desired_replica_budget(cluster.context, unavailable):
        yield from plan_apply(cluster, manifest)
    # A wait shows the cluster as updating, which a failed replica alone must not cause.
    if left > timedelta() and any(one.node in cluster.observed.leaving for one in cluster.observed.instances):
        yield Wait(reason="evictions wait for an unavailable replica", seconds=left.total_seconds())
