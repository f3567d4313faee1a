"""Collects the evidence that a replica was streaming when its primary died."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import datetime

from pgherd.facts.instances import PATRONI_STATUS
from pgherd.facts.members import HEALTHY_STATES, PatroniCluster
from pgherd.facts.objects.pods import Pod
from pgherd.facts.reports.replica_streams import ReplicaStreams
from pgherd.http_library import aiohttp
from pgherd.observe.members import member_statuses
from pgherd.patroni.answers import view_of_pods


class StreamEnds:
    """Remembers when replicas stopped streaming. They often notice the primary's death before its kubelet does."""

    def __init__(self) -> None:
        self._by_uid: dict[str, datetime] = {}

    def note(self, old: Pod, new: Pod | None, now: datetime) -> None:
        """Record a change of a pod. A stream that ended with the replica's own server says nothing of the primary."""
        uid = old.metadata.uid
        if new is None or new.metadata.uid != uid or _state(new) not in HEALTHY_STATES - {"streaming"}:
            self._by_uid.pop(uid, None)
        elif _state(old) == "streaming":
            self._by_uid[uid] = now

    def of(self, pods: Sequence[Pod]) -> dict[str, datetime]:
        """Return the known ends by pod name."""
        return {pod.metadata.name: self._by_uid[pod.metadata.uid] for pod in pods if pod.metadata.uid in self._by_uid}


async def read_streams(
    http: aiohttp.ClientSession, pods: Sequence[Pod], primary: str, ends: StreamEnds
) -> ReplicaStreams:
    """Ask the replicas. The dead primary is not asked, because that request could only time out."""
    ended = ends.of(pods)
    answers = await member_statuses(http, (pod for pod in pods if pod.metadata.name != primary))
    return ReplicaStreams(by_their_pods(pods), ended, answers)


def by_their_pods(pods: Iterable[Pod]) -> PatroniCluster:
    """Return the members as they describe themselves on their pods."""
    return view_of_pods({pod.metadata.name: pod.metadata.annotations.get(PATRONI_STATUS, "") for pod in pods})


def _state(pod: Pod) -> str:
    member = by_their_pods([pod]).member(pod.metadata.name)
    return member.state if member is not None else ""
