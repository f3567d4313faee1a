"""Finds the problems that only a cluster in etcd can have, for its conditions."""

from __future__ import annotations

from pgherd.facts.instances import Instance
from pgherd.facts.observed import Observed
from pgherd.facts.services import Endpoints, Service
from pgherd.facts.unknown import Unknown
from pgherd.plan.leadership.stale_primaries import PRIMARY
from pgjobs.keys import STORE_ERROR


def store_outage(observed: Observed) -> str:
    """Describe which members cannot use etcd, and why; empty if all can.

    Spilo reports no cause. Its members still answer for themselves, but none can describe the cluster.
    """
    store = observed.store
    if store is None or not store.is_etcd:
        return ""
    members = [one for one in observed.instances if not one.terminating and not one.lost]
    causes = {one.name: one.annotations[STORE_ERROR] for one in members if STORE_ERROR in one.annotations}
    if not causes and isinstance(observed.patroni, Unknown):
        causes = {one.name: "Patroni cannot read the cluster's state" for one in members if one.status is not None}
    if not causes:
        return ""
    effect = ". No failover is possible until it answers" if len(causes) == len(members) else ""
    return f"{store} is unreachable from {', '.join(causes)}: {min(causes.values()).rstrip('.')}{effect}"


def why_no_address(observed: Observed, primary: Instance) -> str:
    """Return why the primary Service does not lead to the primary; empty if it does.

    With Kubernetes as its store, Patroni writes the label or the address itself. With etcd, another program must.
    """
    name, store = observed.key.name, observed.store
    service, endpoints = observed.child("Service", name), observed.child("Endpoints", name)
    if store is None or not store.is_etcd or not isinstance(service, Service):
        return ""
    if service.spec.selector:
        lack = "" if primary.role == PRIMARY else f"its pod lacks the role label {PRIMARY}"
    elif "Endpoints" in observed.unread:
        lack = ""
    else:
        subsets = endpoints.subsets if isinstance(endpoints, Endpoints) else ()
        is_listed = any(address.ip == primary.address for subset in subsets for address in subset.addresses)
        lack = "" if is_listed else "its address is not in the Endpoints"
    fix = (
        ""
        if observed.known_state.is_copy
        else ". If this persists, use pgherd's image: Spilo with Patroni 4 never writes it"
    )
    return f"Service {name} does not lead to the primary {primary.name}, because {lack}{fix}" if lack else ""
