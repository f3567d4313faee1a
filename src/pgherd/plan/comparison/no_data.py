"""Records that a cluster has no data yet, so that the guards for existing data do not bind it.

Invariant: a StatefulSet gets :data:`NO_DATA` only when it is created without any volume, and loses it with the first
sign of data. Clusters on kept volumes, of earlier releases and of other operators therefore count as having data.
"""

from __future__ import annotations

from pgherd.desired.context import Context
from pgherd.facts.observed import Observed
from pgherd.plan.steps import Manifest

NO_DATA = "pgherd.io/no-data"
"""Annotation of the StatefulSet."""


def never_started(observed: Observed) -> bool:
    """True if no member has ever had data, and none is creating or copying it now."""
    return _is_still_empty(observed) and not _initialize_keys(observed)


def with_no_data(observed: Observed, ctx: Context, statefulset: Manifest) -> Manifest:
    """Annotate the desired StatefulSet while the cluster has no data."""
    volume = ctx.postgresql.spec.volume
    is_new = not (observed.is_created or observed.claims or volume.selector or _has_data(observed))
    if not is_new and not _is_still_empty(observed):
        return statefulset
    metadata = statefulset["metadata"]
    return {
        **statefulset,
        "metadata": {**metadata, "annotations": {**metadata.get("annotations", {}), NO_DATA: "true"}},
    }


def _is_still_empty(observed: Observed) -> bool:
    current = observed.statefulset
    return current is not None and NO_DATA in current.metadata.annotations and not _has_data(observed)


def _has_data(observed: Observed) -> bool:
    """True if there is a sign of data, or if there could be one that the operator cannot see.

    A pod whose claim is not in the cache uses a volume that a user prepared, because it lacks our labels.
    """
    if any(_initialize_keys(observed)) or observed.lock_holder or observed.leader is not None:
        return True
    if any(kind in observed.unread for kind in ("PersistentVolumeClaim", "ConfigMap", "Endpoints")):
        return True
    return any(
        instance.server_version or (instance.node and f"pgdata-{instance.name}" not in observed.claims)
        for instance in observed.instances
    )


def _initialize_keys(observed: Observed) -> list[str]:
    """Return Patroni's key ``initialize``: empty during a bootstrap, and then the system identifier."""
    states = (observed.child(kind, f"{observed.key.name}-config") for kind in ("ConfigMap", "Endpoints"))
    marks = [state.metadata.annotations for state in states if state is not None]
    return [annotations["initialize"] for annotations in marks if "initialize" in annotations]
