"""Creates, updates or deletes a cluster's NetworkPolicy according to ``enable_network_policies``.

Spilo's Patroni has no password, and its API sets parameters that run programs. So without that option, a Spilo cluster
gets a policy that closes this port. Policies only add to each other, so it exists only while no other selects the pods.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.context import Context
from pgherd.desired.labels import full_labels
from pgherd.desired.names import ServiceRole
from pgherd.desired.network.network_policy import (
    PATRONI,
    desired_network_policy,
    desired_patroni_policy,
    operators,
    patroni_policy_name,
)
from pgherd.errors import Fault
from pgherd.facts.objects.services import NamespacePolicies
from pgherd.facts.objects.tenants import listed_tenants
from pgherd.facts.objects.view import View
from pgherd.facts.observed import Observed
from pgherd.facts.reports.member_settings import knows_settings
from pgherd.facts.spilo import runs_spilo
from pgherd.facts.unknown import Unknown
from pgherd.plan.apply import plan_apply
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Delete, Step

KIND = "NetworkPolicy"


def plan_network_policy(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Reconcile both policies. That of the option comes first, so that the port is never open in between."""
    yield from _plan_by_option(cluster)
    yield from _plan_for_patroni(cluster)


def open_port_warnings(observed: Observed, ctx: Context) -> Iterator[FieldWarning]:
    """Warn if a Spilo cluster lacks its policy, and no other is known to protect it."""
    policies = observed.network_policies
    is_decided = ctx.config.kubernetes.enable_network_policies is not None
    if is_decided or policies is None or not runs_spilo(observed):
        return
    if isinstance(policies, Unknown):
        if observed.child(KIND, patroni_policy_name(ctx.name)):
            return
        reason, fix = f"other policies cannot be read ({policies.reason})", "grant the chart's permissions"
    elif _restricting(observed, ctx, policies):
        return
    elif policies.of_plugins:
        reason = f"it could widen the {' and '.join(policies.of_plugins)}"
        fix = "close the port with these, and set enable_network_policies to false"
    elif not operators(ctx):
        reason, fix = "the operator runs outside a pod", "add its addresses to network_policy_operators"
    else:
        return
    problem = f"has no password in Spilo, and gets no NetworkPolicy, because {reason}"
    yield FieldWarning("PatroniPortOpen", Fault(f"Patroni's port {PATRONI}", problem, f"use pgherd's image, or {fix}"))


def _plan_for_patroni(cluster: Cluster) -> Iterator[Step]:
    observed, ctx = cluster.observed, cluster.context
    policies, present = observed.network_policies, observed.child(KIND, patroni_policy_name(ctx.name))
    if not isinstance(policies, NamespacePolicies):
        return
    if reason := _against_patroni_policy(observed, ctx, policies):
        yield from _delete(present, reason)
    elif present is not None or runs_spilo(observed):
        yield from plan_apply(cluster, desired_patroni_policy(ctx))


def _against_patroni_policy(observed: Observed, ctx: Context, policies: NamespacePolicies) -> str:
    if ctx.config.kubernetes.enable_network_policies is not None:
        return "enable_network_policies is set"
    if others := (*_restricting(observed, ctx, policies), *policies.of_plugins):
        return f"it would widen {', '.join(others)}"
    if not operators(ctx):
        return "it would lock the operator out"
    is_replaced = observed.instances and all(map(knows_settings, observed.instances)) and not runs_spilo(observed)
    return "no member runs Spilo" if is_replaced else ""


def _restricting(observed: Observed, ctx: Context, policies: NamespacePolicies) -> list[str]:
    """Name the other policies that select a member in any role, or that have the name of ours."""
    role, own = ctx.config.kubernetes.pod_role_label, patroni_policy_name(ctx.name)
    pods = [full_labels(ctx), *(pod.metadata.labels for pod in observed.pods)]
    labels = [*pods, *({**pod, role: one.value} for pod in pods for one in ServiceRole)]
    found = (one for one in policies.standard if one.metadata.name == own or any(map(one.restricts, labels)))
    return sorted(f"{KIND}/{one.metadata.name}" for one in found)


def _plan_by_option(cluster: Cluster) -> Iterator[Step | Blocked]:
    """If the option is unset, this policy is neither observed nor changed."""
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
    else:
        yield from _delete(present, "enable_network_policies is off")


def _delete(present: View | None, reason: str) -> Iterator[Step]:
    if present is not None and present.metadata.ownership and not present.metadata.deleting:
        yield Delete(
            reason=reason,
            kind=KIND,
            namespace=present.metadata.namespace,
            name=present.metadata.name,
            uid=present.metadata.uid,
        )
