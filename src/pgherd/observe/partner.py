"""Finds the other cluster of a pair, if it is in the same namespace.

A cluster's record names its partner, so no other cluster can make it keep a slot.
"""

from __future__ import annotations

from pgherd.desired.patroni.standby_section import SECTION, SLOT
from pgherd.facts.key import Key
from pgherd.facts.observed import Observed
from pgherd.facts.source import Partner
from pgherd.facts.unknown import Unknown
from pgherd.kube.caches import Caches
from pgherd.kube.resources import POSTGRESQLS
from pgherd.observe.source_cluster import cached_state, source_service
from pgjobs.writer import record_in


def partner_uid(observed: Observed) -> str:
    """Return the UID of the cluster that this one follows, or last followed; empty if there is none."""
    record, own = record_in(observed.last_dynamic), observed.resource
    return record.partner if record and own and record.cluster == own.metadata.uid != record.partner else ""


def find_partner(caches: Caches, observed: Observed) -> Partner | None:
    if not (uid := partner_uid(observed)):
        return None
    other = next((one for one in caches.store(POSTGRESQLS) if one.metadata.uid == uid), None)
    if other is None or other.key.namespace != observed.key.namespace:
        return None
    return read_partner(caches, observed.key, other.key)


def read_partner(caches: Caches, own: Key, other: Key) -> Partner | None:
    """Return what the other cluster's Patroni has stored; None if that cluster is deleted."""
    if caches.get(POSTGRESQLS, *other) is None:
        return None
    stored = cached_state(caches, other).configuration
    if isinstance(stored, Unknown):
        return Partner(other, is_known=False)
    section, record = stored.get(SECTION) or {}, record_in(stored)
    service = source_service(caches, str(section["host"]), other.namespace) if section.get("host") else None
    follows = service is not None and (service.metadata.namespace, service.metadata.labels.get(caches.label)) == own
    moved = record.slot if record is not None and follows else ""
    return Partner(
        other,
        follows=follows,
        asks=record is not None and record.asks,
        needed_slot=moved and str(section.get(SLOT) or moved),
        slots=frozenset(stored.get("slots") or ()),
    )
