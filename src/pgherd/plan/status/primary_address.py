"""Finds out whether the primary Service leads to the primary."""

from __future__ import annotations

from pgherd.facts.instances import Instance
from pgherd.facts.objects.services import Endpoints, Service
from pgherd.facts.observed import Observed
from pgherd.plan.leadership.stale_primaries import PRIMARY


def why_no_address(observed: Observed, primary: Instance) -> str:
    """Return why the primary Service does not lead to the primary; empty if it does."""
    name = observed.key.name
    service = observed.child("Service", name)
    if not isinstance(service, Service):
        return ""
    cause = _not_published(observed, service, primary) or _not_ready(service, primary)
    return f"Service {name} does not lead to the primary {primary.name}, because {cause}" if cause else ""


def _not_ready(service: Service, primary: Instance) -> str:
    """A selector finds only ready pods, and one failing sidecar makes the whole pod unready."""
    if primary.ready or not service.spec.selector:
        return ""
    return f"its pod is not ready ({primary.trouble})" if primary.trouble else "its pod is not ready"


def _not_published(observed: Observed, service: Service, primary: Instance) -> str:
    """With Kubernetes as its store, Patroni writes the label or the address itself. With etcd, another program must."""
    if observed.store is None or not observed.store.is_etcd:
        return ""
    if service.spec.selector:
        lack = "" if primary.role == PRIMARY else f"its pod lacks the role label {PRIMARY}"
    else:
        lack = "" if _may_be_listed(observed, primary) else "its address is not in the Endpoints"
    if lack and not observed.known_state.is_copy:
        return f"{lack}. If this persists, use pgherd's image: Spilo with Patroni 4 never writes it"
    return lack


def _may_be_listed(observed: Observed, primary: Instance) -> bool:
    endpoints = observed.child("Endpoints", observed.key.name)
    subsets = endpoints.subsets if isinstance(endpoints, Endpoints) else ()
    is_listed = any(address.ip == primary.address for subset in subsets for address in subset.addresses)
    return is_listed or "Endpoints" in observed.unread
