"""The signs that a cluster's objects were restored from a backup (:mod:`pgjobs.admission`)."""

from __future__ import annotations

from pgherd.facts.instances import Instance
from pgherd.facts.objects.view import View
from pgherd.facts.observed import Observed
from pgherd.facts.patroni_state import StateKey
from pgjobs.admission import Request, copied_from, request_in
from pgjobs.keys import MADE_FOR


def request_of(instance: Instance) -> Request | None:
    """Return the request of a member that waits to be admitted."""
    return request_in(instance.annotations, instance.uid) if instance.status is None else None


def is_copied(instance: Instance) -> bool:
    """True if the pod was restored from a backup, and has not started Patroni."""
    return instance.status is None and bool(copied_from(instance.annotations, instance.uid))


def is_held(instance: Instance) -> bool:
    """True if the member starts no Patroni before it is admitted."""
    return is_copied(instance) or request_of(instance) is not None


def is_foreign(observed: Observed, instance: Instance) -> bool:
    """True if the pod was made for another resource, so that its variables name another archive."""
    return observed.resource is not None and instance.annotations.get(MADE_FOR) != observed.resource.metadata.uid


def all_are_stopped(observed: Observed) -> bool:
    """True if no Patroni runs. A member that is merely silent may run one."""
    return all(is_held(one) or not (one.running or one.lost or one.status) for one in observed.instances)


def copied_state(observed: Observed) -> View | None:
    """Return Patroni's configuration object if it was restored from a backup."""
    stored = (observed.child(one.kind, one.name) for one in observed.known_state.objects if one.key is StateKey.CONFIG)
    return next((one for one in stored if one and copied_from(one.metadata.annotations, one.metadata.uid)), None)


def is_being_restored(observed: Observed) -> bool:
    """True if the cluster has objects of another one, and none of its members has started."""
    held = list(filter(is_held, observed.instances))
    if not held or not all_are_stopped(observed):
        return False
    return copied_state(observed) is not None or any(is_foreign(observed, one) for one in held)


def awaits_data(observed: Observed) -> bool:
    """True if members wait to be admitted, and none of them has data."""
    requests = list(filter(None, map(request_of, observed.instances)))
    return bool(requests) and all_are_stopped(observed) and not any(request.has_data for request in requests)
