"""Asks Patroni about a cluster: one member answers for all.

The holder of the leader lock is asked first, then the others. Each has a few seconds to answer. When none does, the
members are an ``Unknown``.

The order protects data. If the original Patroni is asked just after it has lost a race for the lock, it takes the lock
anyway (:mod:`pgherd_instance.patroni.fixes.leader_race`). The winner's write starts a pass at that very moment, while
the pods' labels still name the previous leader.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from dataclasses import replace

from pgherd.errors import PatroniError, Unreachable
from pgherd.facts.instances import Instance
from pgherd.facts.key import Key
from pgherd.facts.members import MemberStatus, PatroniCluster
from pgherd.facts.objects.pods import Pod
from pgherd.facts.unknown import Unknown
from pgherd.http_library import aiohttp
from pgherd.patroni.client import PatroniClient
from pgjobs.keys import STORE_ERROR

TIMEOUT = 5.0
"""Seconds for one member to answer."""
CUT_OFF_TIMEOUT = 0.5
"""The same for a member that cannot reach etcd. An outage of etcd would otherwise occupy all workers."""
STATUS_TIMEOUT = 2.0
"""Timeout for a member's own status. It is short, so that a hung member does not delay the pass."""


class Silences:
    """Remembers which containers have answered, and since when they are silent. A new operator begins again."""

    def __init__(self) -> None:
        self._since: dict[Key, dict[str, float]] = {}
        self._answered: dict[Key, set[tuple[str, int]]] = {}

    def note(self, key: Key, instances: Sequence[Instance], now: float) -> tuple[Instance, ...]:
        """Return the instances with ``silent_for`` and ``has_answered``. ``now`` is in monotonic seconds."""
        instances = self._note_answers(key, instances)
        before = self._since.pop(key, {})
        # Patroni says "unknown" if its own query fails.
        silent = (one for one in instances if one.running and (one.status is None or one.status.state == "unknown"))
        if since := {instance.uid: before.get(instance.uid, now) for instance in silent}:
            self._since[key] = since
        return tuple(replace(one, silent_for=now - since[one.uid]) if one.uid in since else one for one in instances)

    def _note_answers(self, key: Key, instances: Sequence[Instance]) -> list[Instance]:
        containers = [((one.uid, one.restarts), one) for one in instances]
        before = self._answered.get(key, set())
        answered = self._answered[key] = {
            container for container, one in containers if container in before or (one.status and not one.status.is_down)
        }
        return [replace(one, has_answered=container in answered) for container, one in containers]

    def evict(self, key: Key) -> None:
        self._answered.pop(key, None)
        self._since.pop(key, None)


async def member_statuses(http: aiohttp.ClientSession, pods: Iterable[Pod]) -> dict[str, MemberStatus]:
    """Fetch all members' statuses concurrently, keyed by pod name.

    A member is omitted if it does not respond or its address has been reused.
    """
    running = [pod for pod in pods if pod.status.pod_ip and pod.status.phase == "Running"]

    async def ask(pod: Pod) -> MemberStatus | None:
        try:
            status = await PatroniClient(http, pod.status.pod_ip, timeout=STATUS_TIMEOUT).status()
        except (PatroniError, Unreachable):
            return None
        return status if status.name in ("", pod.metadata.name) else None

    answers = await asyncio.gather(*(ask(pod) for pod in running))
    return {pod.metadata.name: status for pod, status in zip(running, answers, strict=True) if status is not None}


async def ask_members(
    http: aiohttp.ClientSession, pods: Iterable[Pod], lock_holder: str, scope: str
) -> PatroniCluster | Unknown:
    """Return the view of the first responding member of the cluster ``scope``, or the reasons why none responded."""
    reachable = [pod for pod in pods if pod.status.pod_ip and pod.status.phase == "Running"]
    if not reachable:
        return Unknown("no pod runs")
    reachable.sort(key=lambda pod: pod.metadata.name != lock_holder)
    reasons = []
    for pod in reachable:
        try:
            timeout = CUT_OFF_TIMEOUT if STORE_ERROR in pod.metadata.annotations else TIMEOUT
            view = await PatroniClient(http, pod.status.pod_ip, timeout=timeout).view()
            if view.scope in ("", scope):
                return view
            # The address has been reused. Patroni before 3.3 reports no scope.
            reasons.append(f"Patroni at {pod.status.pod_ip} belongs to cluster {view.scope}")
        except (PatroniError, Unreachable) as error:
            reasons.append(str(error))
    return Unknown("; ".join(reasons))
