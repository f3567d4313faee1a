"""Rejects changes to the settings by which members find each other and clients find the members.

Invariant: all pods of a cluster use the same store for Patroni's state, and have the labels that their Services,
disruption budgets and StatefulSet select. A change to ``kubernetes_use_configmaps``, to the labels or to a user's
variables for etcd would reach one pod at a time. Some members would see no leader, and Services would select no pod.
All dependent objects are therefore left unchanged, and the option is reported. The options for etcd are decided earlier
(:mod:`pgherd.desired.store`).

The change is allowed for a cluster with at most one pod, because the old pod stops before the new one starts, but only
together with its pod template. It is also allowed while no pod of a cluster that never started runs.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from pgherd.desired.pods.volumes import POSTGRES
from pgherd.errors import Fault, ManifestError
from pgherd.facts.no_data import never_started
from pgherd.facts.objects.view import fields
from pgherd.facts.store import ETCD3_ADDRESSES, VARIABLE, Store, StoreKind, recorded_store
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Manifest

_FIX = "revert it; it can only be changed while every cluster has at most one pod"
_VARIABLES = "a variable that selects Patroni's store or its key prefix"


def plan_discovery(cluster: Cluster) -> Iterator[Blocked]:
    """Raise ManifestError if these settings change for several pods. Block them while the pod template is checked."""
    if faults := refused_moves(cluster):
        raise ManifestError(f"postgresql {cluster.observed.key}", faults)
    present = _present(cluster) if cluster.context.template_check.holds_template else None
    if present is not None and (options := changed_options(present, cluster.statefulset)):
        yield Blocked(f"the change of {' and '.join(options)}", "it applies together with the new pod template")


def refused_moves(cluster: Cluster) -> list[Fault]:
    """Return a problem for each setting that cannot change in this cluster. Raises ManifestError."""
    present = _present(cluster)
    return moves(present, cluster.statefulset) if present is not None else []


def _present(cluster: Cluster) -> Manifest | None:
    """Return the relevant parts of the live StatefulSet; None if no member depends on them."""
    observed, current = cluster.observed, cluster.observed.statefulset
    if current is None or (never_started(observed) and not any(one.running for one in observed.instances)):
        return None
    return {
        "spec": {
            "replicas": max(current.spec.replicas, len(observed.instances)),
            "selector": {"matchLabels": current.spec.selector.match_labels},
            "template": fields(current.spec.template),
        }
    }


def moves(present: Manifest, desired: Manifest) -> list[Fault]:
    """Return a problem for each setting that differs between two StatefulSets; none for at most one pod."""
    if max(present["spec"]["replicas"], desired["spec"]["replicas"]) <= 1:
        return []
    problem = "differs from the value in this cluster's running pods, so old and new pods would not find each other"
    return [
        Fault(option if option == _VARIABLES else f"configuration.{option}", problem, _FIX)
        for option in changed_options(present, desired)
        if option != "etcd_host"
    ]


def changed_options(present: Manifest, desired: Manifest) -> list[str]:
    """Return the options that differ. A setting that is missing on either side is not known to differ."""
    old, new = _place(present["spec"]), _place(desired["spec"])
    return [option for option in new if None not in (old[option], new[option]) and old[option] != new[option]]


def _place(spec: Mapping[str, Any]) -> dict[str, Any]:
    """Return the pods' value of each option."""
    containers = spec["template"]["spec"].get("containers", ())
    environment = {
        variable["name"]: variable.get("value", "")
        for container in containers
        if container["name"] == POSTGRES
        for variable in container.get("env") or ()
    }
    store = recorded_store(environment.get(VARIABLE, ""))
    etcd = store is not None or bool(environment.get("ETCD_HOST"))
    scope = environment.get("KUBERNETES_SCOPE_LABEL")
    return {
        "etcd_host": etcd,
        _VARIABLES: _overrides(store or Store(StoreKind.ETCD), environment) if etcd else None,
        "kubernetes_use_configmaps": None if etcd else bool(environment.get("KUBERNETES_USE_CONFIGMAPS")),
        "kubernetes.cluster_name_label": scope,
        "kubernetes.cluster_labels": {
            key: text for key, text in spec["selector"]["matchLabels"].items() if key != scope
        },
        "kubernetes.pod_role_label": environment.get("KUBERNETES_ROLE_LABEL"),
    }


def _overrides(store: Store, environment: Mapping[str, str]) -> tuple[object, ...]:
    """Return what users' variables change about a store in etcd: its kind, its API version and its prefix."""
    return (
        "DCS_ENABLE_KUBERNETES_API" in environment,
        store.api_version == 2 and any(name.startswith(ETCD3_ADDRESSES) for name in environment),
        environment.get("NAMESPACE") if store.has_inherited_keys else None,
        environment.get("PATRONI_NAMESPACE"),
    )
