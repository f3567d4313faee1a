"""PodDisruptionBudgets (spec objects 7). Those of the Zalando operator are relaxed instead of deleted."""

from __future__ import annotations

from pgherd.desired.annotations import inherited_annotations
from pgherd.desired.context import Context
from pgherd.desired.labels import Labels, base_labels, full_labels, pooler_labels, pooler_selector, with_role
from pgherd.desired.manifest import Manifest
from pgherd.desired.names import (
    ServiceRole,
    critical_budget_name,
    pooler_name,
    primary_budget_name,
    replica_budget_name,
)
from pgherd.desired.owners import child_metadata
from pgherd.desired.replicas import replica_count
from pgjobs.keys import CRITICAL_OPERATION

ONE_REPLICA = 2
"""The ``maxUnavailable`` for one replica. Kubernetes counts the primary, which is not selected, as unavailable."""


def desired_primary_budget(ctx: Context) -> Manifest:
    """Keep the primary (or, without the label selector, enough synchronous members) from being evicted."""
    kubernetes = ctx.config.kubernetes
    selector = base_labels(ctx)
    if kubernetes.pdb_master_label_selector is not False:
        selector[kubernetes.pod_role_label] = ServiceRole.MASTER.value
    bound = {"minAvailable": _minimum(ctx)}
    return _budget(ctx, primary_budget_name(ctx.name, ctx.config), bound, selector, full_labels(ctx))


def desired_critical_budget(ctx: Context) -> Manifest:
    """Keep pods in bootstrap or in a major upgrade, which carry a label for that time, from being evicted."""
    selector = {**base_labels(ctx), CRITICAL_OPERATION: "true"}
    bound = {"maxUnavailable": "100%" if _relaxed(ctx) else 0}
    return _budget(ctx, critical_budget_name(ctx.name), bound, selector, full_labels(ctx))


def desired_replica_budget(ctx: Context, unavailable: int = ONE_REPLICA) -> Manifest | None:
    """Let one replica be evicted at a time. None without two replicas, or if the primary's budget selects them."""
    members = replica_count(ctx) or ctx.postgresql.spec.number_of_instances  # hibernation keeps all objects
    if _relaxed(ctx) or members <= ONE_REPLICA or ctx.config.kubernetes.pdb_master_label_selector is False:
        return None
    bound = {"maxUnavailable": unavailable, "unhealthyPodEvictionPolicy": "AlwaysAllow"}
    selector = with_role(ctx, base_labels(ctx), ServiceRole.REPLICA)
    budget = _budget(ctx, replica_budget_name(ctx.name), bound, selector, full_labels(ctx))
    budget["spec"]["selector"]["matchExpressions"] = [
        {"key": CRITICAL_OPERATION, "operator": "NotIn", "values": ["true"]},
        # Poolers have a role too, and ``cluster_labels`` need not tell them apart.
        {"key": "connection-pooler", "operator": "DoesNotExist"},
    ]
    return budget


def desired_pooler_budget(ctx: Context, role: ServiceRole) -> Manifest:
    """Let one pod of a pooler be evicted at a time. The Zalando operator has no such budget: a drain may take all of
    them.
    """
    bound = {"maxUnavailable": "100%" if _relaxed(ctx) else 1}
    return _budget(ctx, pooler_name(ctx, role), bound, pooler_selector(ctx, role), pooler_labels(ctx, role))


def _minimum(ctx: Context) -> int:
    if _relaxed(ctx):
        return 0
    patroni = ctx.postgresql.spec.patroni
    whole_cluster = ctx.config.kubernetes.pdb_master_label_selector is False
    if whole_cluster and patroni is not None and patroni.synchronous_mode_strict:
        return (patroni.synchronous_node_count or 0) + 1
    return 1


def _relaxed(ctx: Context) -> bool:
    """True if budgets are relaxed. Uses the manifest's instance count, before limits are applied."""
    return ctx.config.kubernetes.enable_pod_disruption_budget is False or ctx.postgresql.spec.number_of_instances <= 0


def _budget(ctx: Context, name: str, bound: Manifest, selector: Labels, labels: Labels) -> Manifest:
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": child_metadata(ctx, name, labels=labels, annotations=inherited_annotations(ctx)),
        "spec": {**bound, "selector": {"matchLabels": selector}},
    }
