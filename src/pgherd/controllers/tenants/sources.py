"""Remembers which receivers each cluster lists, and which receivers depend on it.

Invariant: consent, and its withdrawal, count only if a pass has read the present manifest. All else is unknown.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property

import msgspec

from pgherd.act.templates import Sender
from pgherd.api.manifest.masking import DatabaseMasking
from pgherd.controllers.tenants.host import Host, host_of
from pgherd.facts.databases.branches import SourceDatabase
from pgherd.facts.databases.template_facts import SourceFacts
from pgherd.facts.key import Key
from pgherd.facts.objects.view import View
from pgherd.facts.unknown import Unknown
from pgherd.kube.caches import Caches
from pgherd.kube.resources import PODS, POSTGRESQLS
from pgherd.lanes import computed
from pgherd.planning.passes import PlannedPass
from pgjobs import REFRESH, Report, annotation_of


@dataclass(frozen=True)
class Source:
    """A cluster as of its last pass. Only one with ``masking`` has a ``host``."""

    uid: str
    generation: int
    masking: Mapping[str, DatabaseMasking] = field(default_factory=dict, repr=False)
    host: Host | None = None

    @cached_property
    def digests(self) -> Mapping[str, str]:
        encoded = {name: msgspec.json.encode(one.tables or {}, order="sorted") for name, one in self.masking.items()}
        return {name: hashlib.sha256(rules).hexdigest()[:16] for name, rules in encoded.items()}

    @property
    def state(self) -> tuple[object, ...]:
        """The facts whose change concerns its receivers."""
        return self.uid, self.generation, self.host and (self.host.primary, isinstance(self.host.address, Unknown))


async def source_of(planned: PlannedPass, *, access: bool) -> Source | None:
    """Return None if the pass has no usable manifest."""
    if planned.context is None or planned.observed.resource is None:
        return None
    metadata, masking = planned.observed.resource.metadata, planned.context.postgresql.spec.masking or {}
    host = await computed(host_of, planned, access=access) if masking else None
    return Source(metadata.uid, metadata.generation, masking, host if isinstance(host, Host) else None)


def last_report(pod: View | None) -> Report | None:
    """Return a pod's report on its last refresh."""
    text = pod.metadata.annotations.get(annotation_of(REFRESH)) if pod else None
    return Report.parse(text) if text else None


@dataclass(frozen=True)
class Sources:
    caches: Caches
    _known: dict[Key, Source] = field(default_factory=dict, repr=False)
    _receivers: dict[Key, set[Key]] = field(default_factory=dict, repr=False)
    """The clusters that have asked about each source."""

    def put(self, cluster: Key, source: Source | None) -> Iterable[Key]:
        """Store or forget a source. Return the receivers that need a round because of it."""
        before = self._known.pop(cluster, None)
        if source is not None:
            self._known[cluster] = source
        return self.receivers(cluster) if (before and before.state) != (source and source.state) else ()

    def receivers(self, source: Key) -> Iterable[Key]:
        """Return the receivers that have asked since the last call. Their next round asks again."""
        return self._receivers.pop(source, ())

    def is_withdrawn(self, database: SourceDatabase, receiver: Key) -> bool:
        self._receivers.setdefault(database.cluster, set()).add(receiver)
        source = self._current(database.cluster)
        return source is not None and not source.masking.get(database.database, DatabaseMasking()).admits(*receiver)

    def facts(self, database: SourceDatabase, receiver: Key) -> SourceFacts:
        cluster, source = database.cluster, self._current(database.cluster)
        reports = tuple(filter(None, map(last_report, self.caches.children(PODS, cluster))))
        if self.is_withdrawn(database, receiver):
            return SourceFacts(is_withdrawn=True, reports=reports)
        if source is None or source.host is None:
            exists = self.caches.get(POSTGRESQLS, *cluster) is not None
            problem = (
                "has no manifest that this operator has accepted" if exists else "does not exist, or is not watched"
            )
            return SourceFacts(absence=f"cluster {cluster} {problem}", reports=reports)
        address = source.host.address
        absence = address.reason if isinstance(address, Unknown) else source.host.pause(self.caches)
        return SourceFacts(rules=source.digests[database.database], absence=absence, reports=reports)

    def sender(self, database: SourceDatabase, receiver: Key, rules: str) -> Sender | None:
        """Return the source's primary, if it may still send to the receiver with these rules."""
        source, facts = self._current(database.cluster), self.facts(database, receiver)
        if source is None or source.host is None or facts.absence or facts.rules != rules:
            return None
        pod = Key(database.namespace, source.host.primary)
        return Sender(pod, source.masking[database.database].of(database.database))

    def _current(self, cluster: Key) -> Source | None:
        source, now = self._known.get(cluster), self.caches.get(POSTGRESQLS, *cluster)
        is_current = source and now and (now.metadata.uid, now.metadata.generation) == (source.uid, source.generation)
        return source if is_current else None
