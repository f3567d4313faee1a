"""Collects each cluster's metric values from the operator's memory, without waiting for a request.

Replica lag is the difference between the WAL positions that Patroni writes to its pods. It is up to one ``loop_wait``
old, as in ``patronictl list``, and unavailable for Spilo with etcd.
"""

from __future__ import annotations

import asyncio
import math
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Any

from pgherd.api.conditions import ConditionType
from pgherd.controllers.counters import Found, LastPass
from pgherd.controllers.postgresql import Controller
from pgherd.controllers.surveys import Figure
from pgherd.desired.names import proof_job_name
from pgherd.facts.key import Key
from pgherd.facts.members import PatroniCluster
from pgherd.facts.memory_kills import recent_memory_kills
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.postgresql import PostgresqlResource, read_status
from pgherd.facts.objects.templates import templates_in
from pgherd.facts.objects.view import fields
from pgherd.facts.observed import Observed
from pgherd.facts.poolers import RunningPooler, running_poolers
from pgherd.facts.reports.archive import Archive, archive_of
from pgherd.facts.reports.data_volume import data_volume
from pgherd.facts.reports.replication_reports import data_age, shown_lag
from pgherd.facts.reports.slowness import slowness
from pgherd.facts.volumes.volume_kinds import VolumeKind
from pgherd.history.ledger import Origin
from pgherd.kube.caches import Caches
from pgherd.kube.resources import CRON_JOBS, DEPLOYMENTS, PODS, POSTGRESQLS, STATEFUL_SETS
from pgherd.observe.replica_streams import by_their_pods
from pgherd.server.deleted_namespaces import DeletedNamespaces
from pgjobs.values import parse_time

AT_ONCE = 20
"""Clusters to read before yielding to the event loop."""
PLANNED = (Origin.MANIFEST, Origin.CONFIGURATION, Origin.OPERATION, Origin.OBSERVATION)
"""The usual causes of a write pause.

Their counters start at zero, because ``increase()`` misses the first value of a new series.
"""
_STATES = {"True": 1, "False": 0}
_GOOD_IF_FALSE = (ConditionType.DEGRADED, ConditionType.PAUSED)
_ABOUT_PROGRESS = (
    ConditionType.PROGRESSING,
    ConditionType.RECONCILING,
    ConditionType.STALLED,
    ConditionType.ROLLED_OUT,
)


@dataclass(frozen=True, slots=True)
class Reading:
    """One cluster. ``status`` as in the resource; ``desired`` None without a StatefulSet; ``patroni`` as the members
    describe themselves on their pods; ``standing`` None before the first pass. ``proved``: when the newest base backup
    was last known to be restorable. ``pauses``: seconds without writes that were measured, by their cause."""

    key: Key
    generation: int
    status: Mapping[str, Any]
    members: int
    ready: int
    desired: int | None
    patroni: PatroniCluster = field(default_factory=lambda: PatroniCluster(()))
    poolers: Sequence[RunningPooler] = ()
    proved: str = ""
    standing: LastPass | None = None
    found: Found = field(default_factory=Found)
    pauses: Mapping[Origin, float] = field(default_factory=dict)
    killed: int = 0
    """Members whose container was recently killed for its memory."""
    surveyed: Mapping[str, Figure] = field(default_factory=dict)
    """The results of :mod:`pgherd.controllers.surveys`, by kind."""
    is_standby: bool = False
    unobserved: bool = False
    """True if this operator has not read the cluster yet, or if its last pass could not update the status."""
    podless: bool = False
    """True if the cluster should have database pods, and all are gone or ending."""
    deleting: bool = False
    """True if the cluster or its namespace is being deleted. A deletion that is held back does not count."""

    def figure(self, kind: str) -> float | None:
        return self.surveyed[kind].value if kind in self.surveyed else None

    @property
    def unread(self) -> Iterator[tuple[str, float]]:
        """Seconds for which each kind has not been read completely; 0 if its last reading was complete."""
        for kind, figure in self.surveyed.items():
            yield kind, 0.0 if figure.failing_since is None else time.time() - figure.failing_since

    @property
    def summary(self) -> str:
        return str(self.status.get("PostgresClusterStatus") or "Unknown")

    @property
    def observed_generation(self) -> float | None:
        generation = self.status.get("observedGeneration")
        return generation if isinstance(generation, int) else None

    @property
    def conditions(self) -> Iterator[tuple[str, int]]:
        """Those that are known to be true (1) or false (0)."""
        for condition in self.status.get("conditions") or ():
            if condition.get("status") in _STATES:
                yield str(condition.get("type", "")), _STATES[condition["status"]]

    @property
    def problems(self) -> Iterator[tuple[tuple[str, str, str], float]]:
        """Type, status and reason of each condition that is bad or unknown, with the Unix time of its last change."""
        for condition in self.status.get("conditions") or ():
            kind, status = str(condition.get("type", "")), str(condition.get("status", ""))
            good = "False" if kind in _GOOD_IF_FALSE else "True"
            if status != good and kind not in _ABOUT_PROGRESS:
                since = seconds(str(condition.get("lastTransitionTime"))) or 0.0
                yield (kind, status, str(condition.get("reason", ""))), since

    @property
    def template_ages(self) -> Iterator[tuple[str, float]]:
        """Seconds since the snapshot of each template that has one."""
        for template in templates_in(self.status):
            if (refreshed := seconds(template.refreshed)) is not None:
                yield template.name, time.time() - refreshed

    @property
    def lags(self) -> Mapping[str, int]:
        """Bytes of WAL that each replica is behind; empty unless exactly one member leads."""
        replicas = [member for member in self.patroni.members if not member.is_leader]
        return {member.name: lag for member in replicas if (lag := shown_lag(member)) is not None}

    @property
    def standby_data_age(self) -> float | None:
        """Seconds of commits that a standby may lack, or NaN if that is unknown. None for other clusters."""
        if not self.is_standby or not self.desired:
            return None
        age = data_age(self.patroni.leader, time.time())
        # The last report of a dead leader stays on its pod.
        is_stale = age == 0 and dict(self.conditions).get("Ready") != 1
        return math.nan if age is None or is_stale else age

    def volumes(self, kind: VolumeKind) -> Mapping[str, float]:
        """Return each member's used share of its volume, from 0 to 1, if it reports one."""
        said = {member.name: data_volume(member, kind) for member in self.patroni.members}
        return {name: volume.used / 100 for name, volume in said.items() if volume is not None}

    @property
    def held_up(self) -> Mapping[str, int]:
        """Sessions that are held up, by the cause of each member's incident. ``None`` is 0 while a sampler reports."""
        sessions = Counter({"OutOfMemory": self.killed} if self.killed else {})
        for report in filter(None, map(slowness, self.patroni.members)):
            sessions.update({"None": 0, report.cause or "None": report.sessions})
        return sessions

    @property
    def timeline(self) -> int | None:
        """The leader's timeline."""
        leader = self.patroni.leader
        return leader.timeline if leader is not None and isinstance(leader.timeline, int) else None

    @property
    def position(self) -> int | None:
        """The last byte of WAL that the leader has."""
        leader = self.patroni.leader
        return leader.position if leader is not None and isinstance(leader.position, int) else None

    @property
    def archive(self) -> Archive | None:
        return archive_of(self.patroni.members)

    @property
    def recoverable_until(self) -> float | None:
        """Now if the archive has the last seconds, otherwise the time when it fell behind. None if neither is known."""
        leader, archive = self.patroni.leader, self.archive
        if leader is None or archive is None or not archive.since or archive.off or archive.conflict:
            return None
        stalled = archive.behind or (archive.failing if archive.problem else "")
        if stalled:
            return seconds(stalled)
        return time.time() if archive.within and not (archive.unconfirmed or archive.broken) else None

    @property
    def copy_recoverable_until(self) -> float | None:
        """The same for the copy in a second store. None if it cannot restore the latest data that it has."""
        copy = self.archive.copy if self.archive and self.patroni.leader else None
        if copy is None or not copy.since or copy.broken:
            return None
        return time.time() if copy.within else seconds(copy.behind)


async def read_clusters(controller: Controller, namespaces: DeletedNamespaces) -> list[Reading]:
    """All clusters of this operator."""
    caches, readings = controller.observer.caches, list[Reading]()
    for number, key in enumerate(caches.clusters()):
        resource = caches.get(POSTGRESQLS, *key)
        if resource is not None and controller.is_managed(resource):
            readings.append(_read_cluster(controller, resource))
        if number % AT_ONCE == AT_ONCE - 1:
            await asyncio.sleep(0)
    deleted = namespaces.among({reading.key.namespace for reading in readings if reading.podless})
    return [replace(reading, deleting=True) if reading.key.namespace in deleted else reading for reading in readings]


def _read_cluster(controller: Controller, resource: PostgresqlResource) -> Reading:
    caches, counters, key = controller.observer.caches, controller.counters, resource.key
    members = _members(caches, resource)
    statefulset = caches.get(STATEFUL_SETS, *key)
    proofs = caches.get(CRON_JOBS, key.namespace, proof_job_name(key.name))
    desired = statefulset.spec.replicas if statefulset is not None else None
    standing = counters.last_passes.get(key)
    return Reading(
        key=key,
        generation=resource.metadata.generation,
        status=read_status(resource),
        members=len(members),
        ready=sum(pod.ready for pod in members),
        desired=desired,
        patroni=by_their_pods(members),
        poolers=running_poolers(caches.children(DEPLOYMENTS, key), ()),
        proved=proofs.status.last_successful_time if proofs is not None else "",
        standing=standing,
        found=counters.found.get(key, Found()),
        pauses=dict.fromkeys(PLANNED, 0.0) | controller.historian.pauses.seconds.get(key, {}),
        killed=len(recent_memory_kills(members, datetime.now(UTC))),
        is_standby=fields(resource.spec).get("standby") is not None,
        surveyed=controller.surveys.figures.get(key, {}),
        unobserved=standing is None or key in counters.aborted or controller.surveys.is_first_due(key),
        podless=desired != 0 and all(pod.metadata.deleting for pod in members),
        deleting=resource.metadata.deleting and standing is not None and not standing.blocked,
    )


def _members(caches: Caches, resource: PostgresqlResource) -> list[Pod]:
    pods = {pod.metadata.name: pod for pod in caches.children(PODS, resource.key)}
    return list(Observed(resource.key, resource, None, {"Pod": pods}).pods)


def seconds(time: str) -> float | None:
    """Convert an ISO time to a Unix timestamp, or None if it is invalid."""
    parsed = parse_time(time)
    return parsed.timestamp() if parsed else None
