"""Tells whether a cluster has ever had data. :mod:`pgherd.plan.comparison.no_data` writes the mark."""

from __future__ import annotations

from pgherd.facts.observed import Observed

NO_DATA = "pgherd.io/no-data"
"""Annotation of the StatefulSet."""


def never_started(observed: Observed) -> bool:
    """True if no member has ever had data, and none is creating or copying it now."""
    return is_still_empty(observed) and not _initialize_keys(observed)


def is_still_empty(observed: Observed) -> bool:
    current = observed.statefulset
    return current is not None and NO_DATA in current.metadata.annotations and not has_data(observed)


def has_data(observed: Observed) -> bool:
    """True if there is a sign of data, or if there could be one that the operator cannot see.

    A pod whose claim is not in the cache uses a volume that a user prepared, because it lacks our labels.
    """
    if any(_initialize_keys(observed)) or observed.lock_holder or observed.leader is not None:
        return True
    if any(kind in observed.unread for kind in ("PersistentVolumeClaim", "ConfigMap", "Endpoints")):
        return True
    return any(
        instance.server_version or (instance.node and observed.volumes.claim_of(instance.name) is None)
        for instance in observed.instances
    )


def _initialize_keys(observed: Observed) -> list[str]:
    """Return Patroni's key ``initialize``: empty during a bootstrap, and then the system identifier."""
    states = (observed.child(kind, f"{observed.key.name}-config") for kind in ("ConfigMap", "Endpoints"))
    marks = [state.metadata.annotations for state in states if state is not None]
    return [annotations["initialize"] for annotations in marks if "initialize" in annotations]
