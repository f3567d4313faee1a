"""Creates, updates or deletes a cluster's NetworkPolicy according to ``enable_network_policies``."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.network.network_policy import desired_network_policy, operators
from pgherd.facts.tenants import listed_tenants
from pgherd.plan.apply import plan_apply
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Delete, Step

KIND = "NetworkPolicy"


def plan_network_policy(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Reconcile the policy. If the option is unset, policies are neither observed nor changed."""
    enabled = cluster.config.kubernetes.enable_network_policies
    policies = cluster.observed.children.get(KIND)
    if enabled is None or policies is None:
        return
    present = policies.get(cluster.observed.key.name)
    if enabled and operators(cluster.context):
        tenants = sorted({tenant.namespace for tenant in listed_tenants(cluster.observed.resource)})
        yield from plan_apply(cluster, desired_network_policy(cluster.context, tenants))
    elif enabled:
        yield Blocked(
            "restrict network access to the cluster",
            "the operator runs outside a pod and would be locked out; add its addresses to network_policy_operators",
        )
    elif present is not None and present.metadata.ownership and not present.metadata.deleting:
        yield Delete(
            reason="enable_network_policies is off",
            kind=KIND,
            namespace=present.metadata.namespace,
            name=present.metadata.name,
            uid=present.metadata.uid,
        )
