"""Finds the standby clusters of a cluster that is about to start, including those that were promoted in its place."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.context import Context
from pgherd.desired.patroni.standby_section import SECTION
from pgherd.desired.replicas import replica_count
from pgherd.facts.key import Key
from pgherd.facts.observed import Observed
from pgherd.facts.postgresql import PostgresqlResource
from pgherd.facts.replication_reports import timestamp
from pgherd.facts.run_state import has_members, needs_start
from pgherd.facts.source import Follower
from pgherd.facts.unknown import Unknown
from pgherd.kube.caches import Caches
from pgherd.kube.resources import POSTGRESQLS
from pgherd.observe.patroni_state import RESOURCES, mentions
from pgherd.observe.source_cluster import cached_members, cached_state, service_name
from pgjobs.keys import RECOVERY_REVIEWED, SOURCE_IS_GONE
from pgjobs.writer import Record, record_in


def is_about_to_start(observed: Observed, config: OperatorConfiguration) -> bool:
    """True if the followers are needed in this pass."""
    manifest = observed.manifest
    if not isinstance(manifest, Postgresql) or not needs_start(observed.statefulset, observed.pods):
        return False
    return replica_count(Context(postgresql=manifest, config=config)) > 0


def followers(caches: Caches, observed: Observed, config: OperatorConfiguration) -> Iterator[Follower]:
    """Yield the clusters whose record names this one, if it is about to start."""
    own = observed.resource
    if own is None or not is_about_to_start(observed, config):
        return
    for key in sorted(candidates(caches, own)):
        other, stored = caches.get(POSTGRESQLS, *key), cached_state(caches, key).configuration
        if other is None or isinstance(stored, Unknown) or (record := record_in(stored)) is None:
            continue
        if record.cluster == other.metadata.uid and (record.partner == own.metadata.uid or _left(own, record, key)):
            annotations = other.metadata.annotations
            yield Follower(
                key=key,
                record=record,
                has_members=has_members(*cached_members(caches, key)),
                is_standby=bool(stored.get(SECTION)),
                wants_writes=not other.has_standby_section,
                consent=annotations.get(SOURCE_IS_GONE, ""),
                is_reviewed=annotations.get(RECOVERY_REVIEWED) == timestamp(record.promoted_at),
            )


def candidates(caches: Caches, own: PostgresqlResource) -> set[Key]:
    """Return the clusters that may be followers. A search of the text is much quicker than parsing each state."""
    stores = (caches.store(kind) for kind in RESOURCES if caches.has(kind))
    words = (own.metadata.uid, "rival")
    found = {store.cluster_of(view) for store in stores for view in store if mentions(view, words)}
    return {key for key in found if key is not None and key != own.key}


def _left(own: PostgresqlResource, record: Record, other: Key) -> bool:
    """True if the other cluster was promoted in the place of this name. A recreated cluster has another UID."""
    service = service_name(record.rival.rpartition(":")[0], other.namespace)
    return service in (own.key, own.key._replace(name=f"{own.key.name}-repl"))
