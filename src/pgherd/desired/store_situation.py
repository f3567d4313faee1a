"""Applies :mod:`pgherd.desired.store` to an observed cluster."""

from __future__ import annotations

from dataclasses import replace

import msgspec

from pgherd.desired.context import Context
from pgherd.desired.inheritance import has_inheritance
from pgherd.desired.replicas import replica_count
from pgherd.desired.store import ADOPTED, SEVERAL_MEMBERS, Situation, StoreChoice, choose_store
from pgherd.facts.admission import is_being_restored
from pgherd.facts.instances import PATRONI_STATUS
from pgherd.facts.no_data import never_started
from pgherd.facts.objects.services import ENDPOINT_SLICE, Service
from pgherd.facts.observed import Observed
from pgherd.facts.records.inheritance import Kept
from pgherd.facts.store import IN_ENDPOINTS, Store
from pgjobs.keys import STORE_MOVING


def store_choice(observed: Observed, ctx: Context) -> StoreChoice:
    """Return the store that the cluster's pod template gets now."""
    present, current = observed.store, observed.statefulset
    if present is None:
        return StoreChoice(ctx.configured_store)
    if present.is_etcd and is_being_restored(observed) and not present.identity.startswith(ctx.uid):
        # The keys are the original's. They may be in use, or describe later data.
        present = msgspec.structs.replace(present, prefix=ctx.config.etcd_key_prefix.rstrip("/"), identity=ctx.uid)
    is_unused = _is_unused(observed)
    situation = Situation(
        present,
        obstacle="" if is_unused else _obstacle(observed, ctx),
        guards_address=observed.known_state.is_copy,
        revision=f"{current.metadata.uid} {current.metadata.generation}" if current is not None else "",
        # Without a StatefulSet, nothing else would keep a new pod in the store of the running ones.
        is_pinned=has_inheritance(observed) or (current is None and bool(observed.instances)),
    )
    choice = choose_store(ctx.config, ctx.configured_store, situation)
    is_complete = has_arrived(observed) and not _may_lead_to_old_pod(observed)
    moving = (choice.moving and not is_unused) or (was_moved(observed) and not is_complete)
    return replace(choice, moving=moving, pods_write_endpoints=_pods_write_endpoints(observed, choice.store))


def has_arrived(observed: Observed) -> bool:
    """True if a member leads in the store of the pod template."""
    leader = observed.leader
    return leader is not None and leader.is_confirmed_leader and observed.store_of(leader.name) == observed.store


def was_moved(observed: Observed) -> bool:
    """True from the change of the pod template until the move is complete."""
    return observed.statefulset is not None and STORE_MOVING in observed.statefulset.metadata.annotations


def _may_lead_to_old_pod(observed: Observed) -> bool:
    """True until the primary Service is seen without its old selector, and without the slices of that selector."""
    if observed.store == IN_ENDPOINTS and _has_selector(observed):
        return True
    return ENDPOINT_SLICE in observed.unread or bool(observed.children.get(ENDPOINT_SLICE))


def _has_selector(observed: Observed) -> bool:
    service = observed.child("Service", observed.key.name)
    return isinstance(service, Service) and bool(service.spec.selector)


def _is_unused(observed: Observed) -> bool:
    """True if no member has ever reached the store, so that a wrong address can be corrected."""
    return never_started(observed) and all(not one.running or one.waits_for_store for one in observed.instances)


def _obstacle(observed: Observed, ctx: Context) -> str:
    current, name = observed.statefulset, observed.key.name
    if has_inheritance(observed) and not Kept.STORE.is_given_up(ctx.annotations):
        return ADOPTED
    if current is None or current.metadata.deleting:
        return "its StatefulSet is being replaced"
    if max(current.spec.replicas, replica_count(ctx)) > 1 or any(one.ordinal for one in observed.instances):
        return SEVERAL_MEMBERS
    first = observed.volumes.claim_of(f"{name}-0")
    has_others = any(claim is not first for claim in observed.claims.values())
    is_newest = observed.leader is not None or was_moved(observed) or observed.volumes.first_to_start().is_newest
    if (has_others or "PersistentVolumeClaim" in observed.unread) and not is_newest:
        return f"{name}-0 is not the leader, and another volume may have newer rows"
    return ""


def _pods_write_endpoints(observed: Observed, store: Store) -> bool:
    """True for Spilo on etcd as the Zalando operator runs it: its callback writes the primary's Endpoints.

    pgherd's image does not. So the Service gets its selector as soon as one member has that image, which is before a
    rolling update makes this member the primary.
    """
    is_spilo = not observed.known_state.is_copy and not any(
        PATRONI_STATUS in one.annotations for one in observed.instances
    )
    return store.has_inherited_keys and is_spilo and not _has_selector(observed)
