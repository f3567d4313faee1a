"""Chooses the members behind the replica Service, if the manifest has ``maxReplicaLag``.

The Service then selects a label of the operator instead of Patroni's role label. The lag is the WAL that a replica has
not replayed. Patroni's own figure counts received WAL, which queries do not see yet.

Invariants:

* If no replica qualifies, the primary serves the reads.
* Members join before others leave, so the Service is not empty in between.
* A lag that cannot be measured changes nothing, unless the Service would be empty.
* A replica leaves after :data:`GRACE` above the limit, so that one large transaction does not empty the Service.
* It returns :data:`PROBATION` after it came within half of the limit, unless it has exceeded the limit again.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta

from pgherd.api import quantity
from pgherd.desired.names import ServiceRole, service_name
from pgherd.facts.instances import Instance
from pgherd.facts.members import PatroniCluster
from pgherd.facts.objects.services import Service
from pgherd.facts.reads import LAGGING, SERVING
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import PatchObject
from pgjobs.keys import LAG_CROSSED_AT, READS
from pgjobs.values import parse_time

GRACE = timedelta(seconds=5)
PROBATION = timedelta(seconds=30)


@dataclass(frozen=True)
class _Marks:
    """The desired label and annotation of a pod. An empty value is absent."""

    reads: str = ""
    reason: str = ""
    crossed: str = ""


def plan_replica_reads(cluster: Cluster) -> Iterator[PatchObject]:
    """Label the pods. After the limit is removed, the labels stay until the Service no longer selects them."""
    pods = [instance for instance in cluster.observed.instances if not instance.terminating]
    limit = cluster.postgresql.spec.max_replica_lag
    if limit is not None:
        desired = _desired(cluster, pods, limit)
    elif _selects_label(cluster):
        return
    else:
        desired = {pod.name: _Marks(reason="spec.maxReplicaLag is not set") for pod in pods}
    for pod in sorted(pods, key=lambda pod: desired[pod.name].reads != SERVING):
        marks, present = desired[pod.name], _present(pod)
        if (marks.reads, marks.crossed) != (present.reads, present.crossed):
            yield _patch(cluster, pod, marks)


def awaits_labels(cluster: Cluster) -> bool:
    """True if the replica Service must keep its selector for now, because no pod has the new label yet."""
    if cluster.postgresql.spec.max_replica_lag is None or _service(cluster) is None or _selects_label(cluster):
        return False
    pods = cluster.observed.instances
    return any(pod.ready and pod.role == "replica" for pod in pods) and not any(pod.reads == SERVING for pod in pods)


def _service(cluster: Cluster) -> Service | None:
    service = cluster.observed.child("Service", service_name(cluster.context, ServiceRole.REPLICA))
    return service if isinstance(service, Service) else None


def _selects_label(cluster: Cluster) -> bool:
    service = _service(cluster)
    return service is not None and READS in service.spec.selector


def _present(pod: Instance) -> _Marks:
    return _Marks(pod.reads, crossed=pod.annotations.get(LAG_CROSSED_AT, ""))


def _desired(cluster: Cluster, pods: list[Instance], limit: str) -> dict[str, _Marks]:
    is_known = isinstance(cluster.observed.patroni, PatroniCluster)
    desired = {pod.name: _marks(cluster, pod, limit) if is_known else _present(pod) for pod in pods}
    if not any(desired[pod.name].reads == SERVING and pod.ready for pod in pods):
        desired |= _fallback(pods, is_known=is_known)
    return desired


def _fallback(pods: list[Instance], *, is_known: bool) -> dict[str, _Marks]:
    """Choose the primary. If Patroni is unreachable, the role labels are the only evidence."""
    if is_known:
        reason = "no replica is within spec.maxReplicaLag, so the primary serves the reads"
        return {pod.name: _Marks(SERVING, reason) for pod in pods if pod.is_leader and pod.is_healthy}
    reason = "Patroni is unreachable, so the primary serves the reads"
    return {pod.name: _Marks(SERVING, reason) for pod in pods if pod.role == "master" and pod.ready}


def _marks(cluster: Cluster, pod: Instance, limit: str) -> _Marks:
    if pod.is_leader:
        return _Marks(reason="it is the primary, and is not needed for reads")
    if not pod.is_healthy or pod.role == "master":  # the label of a previous primary whose Patroni hangs
        return _Marks(LAGGING if pod.reads == LAGGING else "", "it is not healthy")
    lag, most = _lag(cluster.observed.leader, pod), quantity.parse(limit)
    if lag is None:
        return _present(pod)
    if lag > most:
        lagging = _Marks(LAGGING, f"it lags more than {limit} (spec.maxReplicaLag)")
        return _after(GRACE, lagging, pod, cluster.now) if pod.reads == SERVING else lagging
    return _within_limit(pod, limit, cluster.now, is_close=lag <= most / 2)


def _within_limit(pod: Instance, limit: str, now: datetime, *, is_close: bool) -> _Marks:
    serving = _Marks(SERVING, f"it lags at most {limit} (spec.maxReplicaLag)")
    if pod.reads == SERVING:
        return serving
    # A replica that does not stream may be on another timeline, where its position says nothing.
    if pod.status is None or not pod.streams:
        return _present(pod)
    if pod.reads != LAGGING:
        return serving
    return _after(PROBATION, serving, pod, now) if is_close or LAG_CROSSED_AT in pod.annotations else _present(pod)


def _after(delay: timedelta, marks: _Marks, pod: Instance, now: datetime) -> _Marks:
    """Return ``marks`` once the delay has passed. The first call starts it."""
    crossed = parse_time(pod.annotations.get(LAG_CROSSED_AT))
    if crossed is None:  # absent, or edited by a user
        return _Marks(pod.reads, marks.reason, now.isoformat(timespec="seconds"))
    return marks if now - crossed >= delay else _present(pod)


def _lag(leader: Instance | None, replica: Instance) -> int | None:
    """Return the bytes that the replica has not replayed. For a silent replica, Patroni's last record is used."""
    if leader is None or leader.status is None or leader.status.position is None:
        return None
    if replica.status is not None and replica.status.position is not None:
        return max(0, leader.status.position - replica.status.position)
    return replica.member.lag if replica.member is not None and isinstance(replica.member.lag, int) else None


def _patch(cluster: Cluster, pod: Instance, marks: _Marks) -> PatchObject:
    if cluster.postgresql.spec.max_replica_lag is None:
        what = f"remove the label {READS}"
    elif (marks.reads == SERVING) != (pod.reads == SERVING):
        what = f"{'stop' if pod.reads == SERVING else 'start'} serving the replica Service"
    else:
        what = "record the replica lag"
    metadata = {"labels": {READS: marks.reads or None}, "annotations": {LAG_CROSSED_AT: marks.crossed or None}}
    return PatchObject(
        reason=marks.reason,
        kind="Pod",
        namespace=cluster.observed.key.namespace,
        name=pod.name,
        uid=pod.uid,
        patch={"metadata": metadata},
        what=what,
    )
