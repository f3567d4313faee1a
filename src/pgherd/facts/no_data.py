"""Tells whether a cluster has ever had data. :mod:`pgherd.plan.comparison.no_data` writes the mark."""

from __future__ import annotations

from pgherd.facts.observed import Observed
from pgherd.facts.unknown import Unknown
from pgjobs.keys import NO_DATA


def never_started(observed: Observed) -> bool:
    """True if no member has ever had data, and none is creating or copying it now."""
    return is_still_empty(observed) and observed.known_state.identifier is None


def is_still_empty(observed: Observed) -> bool:
    current = observed.statefulset
    return current is not None and NO_DATA in current.metadata.annotations and not has_data(observed)


def has_data(observed: Observed) -> bool:
    """True if there is a sign of data, or if there could be one that the operator cannot see.

    A pod whose claim is not in the cache uses a volume that a user prepared, because it lacks our labels.
    """
    state = observed.patroni_state
    if isinstance(state, Unknown) or not state.is_complete or "PersistentVolumeClaim" in observed.unread:
        return True
    if state.is_initialized or state.locks or observed.leader is not None:
        return True
    return any(
        instance.server_version or (instance.node and observed.volumes.claim_of(instance.name) is None)
        for instance in observed.instances
    )
