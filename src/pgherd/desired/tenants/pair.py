"""Finds the clusters that have the same data as one cluster: its standbys, its source, and those that once were.

A clone is no partner, although it has the same system identifier. Neither manifest nor record connects the two.

Anyone who may create a cluster can declare it a standby of any other. So a partner is *trusted* only if this cluster
names it, or if both share a namespace. An untrusted partner gives no consent, and no tenant is sent there.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property

from pgherd.api.manifest.tenants import Tenants
from pgherd.desired.context import Context
from pgherd.desired.patroni.standby_section import SECTION
from pgherd.facts.key import Key
from pgherd.facts.observed import Observed
from pgherd.facts.unknown import Unknown
from pgjobs.keys import TENANTS_REVIEWED
from pgjobs.writer import Record, record_in


@dataclass(frozen=True)
class Past:
    """A cluster's time as a standby. ``partner`` is the UID of its last source; empty if that is unknown."""

    turn: int
    partner: str = ""


@dataclass(frozen=True, kw_only=True)
class Lineage:
    """The place of one cluster among the others, as of its last pass."""

    cluster: Key
    uid: str
    consent: Tenants
    is_standby: bool = False
    """True if the manifest or Patroni's configuration says so."""
    is_changing_role: bool = False
    """True if only one of them does."""
    accepts_writes: bool = False
    source: Key | None = None
    """What it follows, if that is a Service in this Kubernetes."""
    source_host: str = ""
    past: Past | Unknown | None = None
    """None if it has never been a standby, or if its owner has reviewed that."""


def lineage_of(observed: Observed, ctx: Context, uid: str) -> Lineage:
    """Return a cluster's lineage. Pairs from before the record are known by ``spec.standby`` alone."""
    dynamic = observed.patroni if isinstance(observed.patroni, Unknown) else observed.patroni.dynamic
    if isinstance(dynamic, Unknown):
        dynamic = observed.known_state.configuration
    past: Past | Unknown | None = Unknown("Patroni's configuration was not read")
    follows, spec = ctx.is_standby, ctx.postgresql.spec
    if not isinstance(dynamic, Unknown):
        follows = bool(dynamic.get(SECTION))
        past = _past(record_in(dynamic), uid, ctx.annotations.get(TENANTS_REVIEWED))
    name, _, namespace = observed.source_cluster.name.partition(".")
    is_standby = follows or ctx.is_standby
    return Lineage(
        cluster=observed.key,
        uid=uid,
        consent=spec.tenants or Tenants(namespaces=[]),
        is_standby=is_standby,
        is_changing_role=follows != ctx.is_standby,
        accepts_writes=not is_standby and observed.leader is not None and observed.leader.is_healthy,
        source=Key(namespace or ctx.namespace, name) if name and is_standby else None,
        source_host=(spec.standby and spec.standby.standby_host) or "",
        past=past,
    )


def _past(record: Record | None, uid: str, reviewed: str | None) -> Past | None:
    """Return the recorded turn and partner; None if the user has reviewed that turn.

    A record that was copied from another cluster names that one's partner.
    """
    if record is None or reviewed == str(record.turn):
        return None
    return Past(record.turn, record.partner if record.cluster == uid else "")


@dataclass(frozen=True)
class Pair:
    """One cluster and its partners. ``known`` has each cluster for which this operator has made a pass."""

    cluster: Key
    known: Mapping[Key, Lineage]

    @property
    def own(self) -> Lineage | None:
        return self.known.get(self.cluster)

    @cached_property
    def partners(self) -> frozenset[Key]:
        """All other clusters with this data, also through a third one. A source can have several standbys."""
        neighbors = defaultdict(set)
        for key, lineage in self.known.items():
            for source in self._sources(lineage):
                neighbors[key].add(source.cluster)
                neighbors[source.cluster].add(key)
        found, newest = {self.cluster}, {self.cluster}
        while newest := {other for key in newest for other in neighbors[key]} - found:
            found |= newest
        return frozenset(found - {self.cluster})

    @property
    def has_hidden_partner(self) -> bool:
        """True if this cluster may follow, or have followed, one that the operator does not know."""
        return self.own is None or self.is_orphan(self.own)

    def is_orphan(self, lineage: Lineage) -> bool:
        """True if the cluster's present or previous source is deleted, unwatched, or in another Kubernetes."""
        return (lineage.is_standby or lineage.past is not None) and self.source_of(lineage) is None

    def source_of(self, lineage: Lineage) -> Lineage | None:
        """Return the cluster that it follows, or last followed."""
        return next(self._sources(lineage), None)

    def trusted(self, other: Key) -> Lineage | None:
        """Return the partner, if its manifest may speak for this cluster's tenants."""
        is_named = self.own is not None and any(source.cluster == other for source in self._sources(self.own))
        is_neighbor = other in self.partners and other.namespace == self.cluster.namespace
        return self.known[other] if is_named or is_neighbor else None

    def _sources(self, lineage: Lineage) -> Iterator[Lineage]:
        if lineage.source is not None and lineage.source in self.known:
            yield self.known[lineage.source]
        if isinstance(lineage.past, Past) and lineage.past.partner in self._by_uid:
            yield self._by_uid[lineage.past.partner]

    @cached_property
    def _by_uid(self) -> Mapping[str, Lineage]:
        return {lineage.uid: lineage for lineage in self.known.values()}
