"""Settings that pgherd's pooler image changes while it runs.

Invariant: no pooler pod is replaced for a pool size or a user, if its image can reload them. The Deployment's template
keeps the previous values until something else in it changes, and each pod gets the current ones through its gate. The
Deployment shows them in an annotation (:data:`~pgjobs.keys.RELOADED_SETTINGS`).

Two more settings are never part of a template, because adding them would replace existing pods: whether clients wait
for a writable server, and the drain time. Nor is a ``max_connections`` that the image has chosen, so the sizes that
follow from it also arrive through the gate.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from pgherd.desired.names import ServiceRole, pooler_name
from pgherd.desired.patroni.standby_section import SECTION
from pgherd.desired.pods.containers import grace_period
from pgherd.desired.poolers.deployment import desired_pooler_deployment
from pgherd.desired.poolers.settings import pooler_section, poolers, runs_beside_postgresql, unknown_users
from pgherd.desired.poolers.sizes import follows_server, pod_sizes
from pgherd.facts.members import PatroniCluster
from pgherd.facts.objects.fingerprint import intent
from pgherd.facts.objects.view import fields
from pgherd.facts.objects.workloads import Deployment
from pgherd.facts.observed import Observed
from pgherd.facts.poolers import Gate
from pgherd.facts.unknown import Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.poolers.additions import earlier_forms
from pgherd.plan.poolers.annotations import has_same_logins, with_present_annotations
from pgherd.plan.poolers.pods import changes_template
from pgherd.plan.steps import Manifest, Step
from pgjobs.keys import APPLIED, RELOADED_SETTINGS

SIZES = (
    "CONNECTION_POOLER_DEFAULT_SIZE",
    "CONNECTION_POOLER_MIN_SIZE",
    "CONNECTION_POOLER_RESERVE_SIZE",
    "CONNECTION_POOLER_MAX_CLIENT_CONN",
    "CONNECTION_POOLER_MAX_DB_CONN",
)
RELOADED = (*SIZES, "INFRASTRUCTURE_ROLES")
"""Variables of the template that a running pod can change."""
WRITABLE, DRAIN = "CONNECTION_POOLER_WRITABLE", "CONNECTION_POOLER_DRAIN_SECONDS"
LONGEST_DRAIN = 30
"""Seconds that a terminating pod waits for its clients. Those that stay longer usually stay for hours."""


@dataclass(frozen=True, kw_only=True)
class ConfigurePooler(Step):
    """Change the variables of a running PgBouncer."""

    gate: Gate
    settings: Mapping[str, str]
    follows_server: bool = False
    """The sizes follow ``max_connections``, so each new pod may need them."""

    @property
    def is_routine(self) -> bool:
        return self.settings.keys() <= {WRITABLE, DRAIN, *(SIZES if self.follows_server else ())}

    @property
    def subject(self) -> str:
        return f"Pod/{self.gate.pod}"

    def describe(self) -> str:
        return f"reload PgBouncer in {self.subject} ({_listed(self.settings)})"


def plan_pooler_settings(cluster: Cluster) -> Iterator[Step]:
    """Change the settings of the pods that report others."""
    ctx = cluster.context
    for role in () if unknown_users(ctx) else poolers(ctx):
        for gate in _gates(cluster, role):
            desired = _writable(cluster, role, gate) | ({} if gate.is_sidecar else _of_own_pod(cluster, role, gate))
            if changes := {name: value for name, value in desired.items() if gate.settings.get(name, value) != value}:
                reason = "PgBouncer runs with other settings"
                yield ConfigurePooler(reason=reason, gate=gate, settings=changes, follows_server=follows_server(ctx))


def running_parameters(observed: Observed) -> Mapping[str, object]:
    """Return the server's parameters in Patroni's configuration; empty if they are unknown."""
    patroni = observed.patroni
    if not isinstance(patroni, PatroniCluster) or isinstance(patroni.dynamic, Unknown):
        return {}
    return (patroni.dynamic.get("postgresql") or {}).get("parameters") or {}


def with_present_template(cluster: Cluster, manifest: Manifest) -> Manifest:
    """Return the Deployment as it is to be written: with no new pod template for what running pods can change."""
    current = cluster.live(manifest)
    if isinstance(current, Deployment):
        forms = earlier_forms(
            current, manifest, needs_additions=bool(pooler_section(cluster.context).priority_class_name)
        )
        forms = [_with_present_settings(cluster, form) for form in forms]
        # An adopted Deployment has the digest of a template that was never written.
        applied = (form for form in forms if current.metadata.annotations.get(APPLIED) == intent(form))
        unchanged = (form for form in forms if not changes_template(current, form))
        if kept := next(applied, None) or next(unchanged, None):
            return kept
    return _with_present_settings(cluster, manifest)


def _with_present_settings(cluster: Cluster, manifest: Manifest) -> Manifest:
    current = cluster.live(manifest)
    if isinstance(current, Deployment) and _reloads(cluster, current):
        kept = with_present_annotations(cluster, _with_present_variables(current, manifest))
        if not changes_template(current, kept):
            return kept
    return with_present_annotations(cluster, manifest)


def _reloads(cluster: Cluster, deployment: Deployment) -> bool:
    """True if the image can reload. The record keeps this answer while no gate is reachable."""
    answers = any(gate.pooler == deployment.metadata.name and not gate.is_sidecar for gate in cluster.observed.gates)
    return answers or RELOADED_SETTINGS in deployment.metadata.annotations


def _with_present_variables(current: Deployment, manifest: Manifest) -> Manifest:
    """Keep the template's variables if they differ only in those that are reloaded."""
    template = manifest["spec"]["template"]
    desired = _variables(template)
    ours = {*RELOADED, *(one["name"] for one in desired)}  # a webhook may have injected others
    present = [one for one in _variables(fields(current.spec.template)) if one["name"] in ours]
    others = [[one for one in variables if one["name"] not in RELOADED] for variables in (present, desired)]
    if present == desired or others[0] != others[1]:
        return manifest
    (container,) = template["spec"]["containers"]
    template = {**template, "spec": {**template["spec"], "containers": [{**container, "env": present}]}}
    annotations = {**manifest["metadata"].get("annotations", {}), RELOADED_SETTINGS: _listed(_reloaded(desired))}
    metadata = {**manifest["metadata"], "annotations": annotations}
    return {**manifest, "metadata": metadata, "spec": {**manifest["spec"], "template": template}}


def _gates(cluster: Cluster, role: ServiceRole) -> Iterator[Gate]:
    name = pooler_name(cluster.context, role)
    return (gate for gate in cluster.observed.gates if gate.pooler == name and not gate.terminating)


def _writable(cluster: Cluster, role: ServiceRole, gate: Gate) -> dict[str, str]:
    """Clients of replicas and of a standby cluster must not wait for writes."""
    if role is ServiceRole.REPLICA:
        return {}
    if cluster.postgresql.is_standby:
        return {WRITABLE: "false"}
    patroni = cluster.observed.patroni
    if not isinstance(patroni, PatroniCluster) or isinstance(patroni.dynamic, Unknown) or not patroni.dynamic:
        # A new pod cannot wait for Patroni's answer, because a starting cluster is briefly read-only.
        return {WRITABLE: gate.settings.get(WRITABLE) or "true"}
    return {WRITABLE: "false" if patroni.dynamic.get(SECTION) else "true"}


def _of_own_pod(cluster: Cluster, role: ServiceRole, gate: Gate) -> dict[str, str]:
    """A sidecar has none of these: it gets its sizes with the database pod, and must not delay that pod's end."""
    ctx = cluster.context
    drain = {DRAIN: str(0 if cluster.postgresql.spec.hibernated else min(LONGEST_DRAIN, grace_period(ctx) // 2))}
    if runs_beside_postgresql(ctx):
        return drain
    template = desired_pooler_deployment(ctx, role)["spec"]["template"]
    pod = cluster.observed.child("Pod", gate.pod)
    # A pod with the previous password would refuse the request, and is being replaced.
    if pod is None or not has_same_logins(pod.metadata.annotations, template["metadata"].get("annotations", {})):
        return drain
    desired, running = drain | _reloaded(_variables(template)), running_parameters(cluster.observed)
    if follows_server(ctx) and not running:
        return {name: value for name, value in desired.items() if name not in SIZES}
    return desired | pod_sizes(ctx, running).variables


def _variables(template: Mapping[str, Any]) -> list[Manifest]:
    containers = (template.get("spec") or {}).get("containers") or [{}]
    return list(containers[0].get("env") or ())


def _reloaded(variables: list[Manifest]) -> dict[str, str]:
    values = {variable["name"]: variable.get("value", "") for variable in variables}
    return {name: values.get(name, "") for name in RELOADED}


def _listed(settings: Mapping[str, str]) -> str:
    return " ".join(f"{name.removeprefix('CONNECTION_POOLER_').lower()}={value}" for name, value in settings.items())
