"""Finds the standby clusters of a cluster, including those that were promoted in its place."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.context import Context
from pgherd.desired.patroni.standby_section import SECTION
from pgherd.desired.replicas import replica_count
from pgherd.facts.key import Key
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.objects.view import View
from pgherd.facts.observed import Observed
from pgherd.facts.reports.replication_reports import timestamp
from pgherd.facts.run_state import has_members, needs_start
from pgherd.facts.source import Follower
from pgherd.facts.unknown import Unknown
from pgherd.kube.caches import Caches
from pgherd.kube.resources import POSTGRESQLS
from pgherd.observe.patroni_state import RESOURCES, configuration_with_record
from pgherd.observe.source_cluster import cached_members, cached_state, service_name
from pgjobs.keys import RECOVERY_REVIEWED, SOURCE_IS_GONE
from pgjobs.writer import record_in


def is_about_to_start(observed: Observed, config: OperatorConfiguration) -> bool:
    """True if the cluster has no members, and its manifest wants some."""
    manifest = observed.manifest
    if not isinstance(manifest, Postgresql) or not needs_start(observed.statefulset, observed.pods):
        return False
    return replica_count(Context(postgresql=manifest, config=config)) > 0


def followers(caches: Caches, observed: Observed) -> Iterator[Follower]:
    """Yield the clusters whose record names this one."""
    return _read(caches, observed, candidates(caches, observed.resource) if observed.resource is not None else set())


def siblings(caches: Caches, observed: Observed) -> Iterator[Follower]:
    """Yield the other clusters with this one's data whose record names the same source."""
    section, record = observed.dynamic.get(SECTION), record_in(observed.dynamic)
    terms = (record.partner, section.get("host") or "") if section and record is not None else ()
    keys = _naming(caches, filter(None, terms)) - {observed.key, observed.source_cluster.key}
    return (one for one in _read(caches, observed, keys) if one.has_same_data)


def _read(caches: Caches, observed: Observed, keys: set[Key]) -> Iterator[Follower]:
    identifier = observed.known_state.identifier
    for key in sorted(keys):
        other, state = caches.get(POSTGRESQLS, *key), cached_state(caches, key)
        stored, has_same_data = state.configuration, bool(identifier) and state.identifier == identifier
        if other is None or isinstance(stored, Unknown) or (record := record_in(stored)) is None:
            continue
        # Anyone can write a record. From another namespace, it counts only with proof of this cluster's data.
        if record.cluster == other.metadata.uid and (has_same_data or key.namespace == observed.key.namespace):
            annotations = other.metadata.annotations
            yield Follower(
                key=key,
                record=record,
                has_members=has_members(*cached_members(caches, key)),
                is_standby=bool(stored.get(SECTION)),
                wants_writes=not other.has_standby_section,
                consent=annotations.get(SOURCE_IS_GONE, ""),
                is_reviewed=annotations.get(RECOVERY_REVIEWED) == timestamp(record.promoted_at),
                has_same_data=has_same_data,
            )


def candidates(caches: Caches, own: PostgresqlResource) -> set[Key]:
    """Return the clusters that have stored a record with this cluster's UID or name."""
    return _naming(caches, (own.metadata.uid, str(own.key), f"{own.key}-repl")) - {own.key}


def _naming(caches: Caches, terms: Iterable[str]) -> set[Key]:
    stores = [caches.store(kind) for kind in RESOURCES if caches.has(kind)]
    found = (store.cluster_of(view) for term in terms for store in stores for view in store.find(_sources, term))
    return set(filter(None, found))


def _sources(view: View) -> Iterator[str]:
    """Yield the source's names in a stored configuration. A recreated one has another UID, and a remote one none."""
    stored = configuration_with_record(view)
    if (record := record_in(stored)) is not None:
        rival = record.rival.rpartition(":")[0]
        service = service_name(rival, view.metadata.namespace) if rival else None
        section = stored.get(SECTION)
        host = section.get("host") if isinstance(section, Mapping) else None
        yield from (str(term) for term in (record.partner, service, rival, host) if term)
