"""Finds the standby clusters of a stopped cluster, for :mod:`pgherd.plan.members.stopped_primary`."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.patroni.standby_section import SECTION
from pgherd.facts.key import Key
from pgherd.facts.observed import Observed
from pgherd.facts.postgresql import PostgresqlResource
from pgherd.facts.source import Follower, Promotion, SourceCluster
from pgherd.facts.unknown import Unknown
from pgherd.kube.caches import Caches
from pgherd.kube.resources import POSTGRESQLS
from pgherd.observe.source_cluster import cached_state, member_pods
from pgjobs.keys import SOURCE_IS_GONE
from pgjobs.writer import Record, record_in


def followers(caches: Caches, observed: Observed, source: SourceCluster) -> Iterator[Follower]:
    """Yield the clusters that follow this one, or have left it without its agreement.

    Reading the state of every cluster is slow. Unless ``source`` is one of them, only those that stop are read.
    """
    own = observed.resource
    if own is None or not observed.is_stopped_primary or not caches.has(POSTGRESQLS):
        return
    if not source.uid and (own.is_hibernated or own.asks_for_no_members):
        return
    for other in caches.store(POSTGRESQLS):
        metadata = other.metadata
        key = Key(metadata.namespace, metadata.name)
        is_stopping = other.is_hibernated and bool(member_pods(caches, key))
        if not source.uid and not is_stopping:
            continue
        stored = cached_state(caches, key).configuration
        if isinstance(stored, Unknown):
            continue
        record = record_in(stored)
        if record is None or (record.cluster, record.partner) != (metadata.uid, own.metadata.uid):
            continue
        if stored.get(SECTION):
            yield Follower(metadata.name, metadata.uid, promotion_of(other, record))
        elif record.rival:
            yield Follower(metadata.name, metadata.uid, Promotion.DONE, is_stopping)


def promotion_of(standby: PostgresqlResource, record: Record) -> Promotion:
    """Judge a cluster that is still a standby. A silence or an unused confirmation could promote it at any moment."""
    if standby.has_standby_section and not record.asks:
        return Promotion.HELD
    is_confirmed = standby.metadata.annotations.get(SOURCE_IS_GONE, "") not in ("", record.consent)
    has_seen_life = record.asks and record.silent_since is None and not is_confirmed
    return Promotion.HELD if has_seen_life else Promotion.POSSIBLE
