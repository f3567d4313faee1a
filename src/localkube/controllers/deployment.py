"""The Deployment controller.

Rules from the Kubernetes documentation ("Deployments"): during a rolling update there are never more pods than
``replicas`` + ``maxSurge``, and never fewer available ones than ``replicas`` - ``maxUnavailable`` if there were as many
before; with Recreate the old pods go first. A pod is available when it has been ready for ``minReadySeconds``. It has
the hash of the template that it was made from.

There are no ReplicaSets, which only ``kubectl rollout undo`` would need. Other unsupported features are reported in an
event.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from localkube.api import Api, Object, find
from localkube.controllers.loop import Key, control
from localkube.controllers.pods import (
    create_pod,
    delete_pod,
    is_finished,
    is_ready,
    is_terminating,
    keys_of,
    owned,
    revision,
)
from localkube.controllers.recorder import Recorder, now, seconds_since

RESOURCE = "deployments.apps"
HASH = "pod-template-hash"
ARRIVED, UPDATED, LATE = "NewReplicaSetAvailable", "ReplicaSetUpdated", "ProgressDeadlineExceeded"
"""Kubernetes' reasons of the condition ``Progressing``, which others read."""

UNSUPPORTED = ("paused",)


async def run(api: Api) -> None:
    controller = Deployments(api, Recorder(api, "deployment-controller"))
    await control(api, (RESOURCE, "pods"), keys_of(RESOURCE, "Deployment"), controller.reconcile)


@dataclass
class Deployments:
    api: Api
    recorder: Recorder

    def reconcile(self, key: Key) -> float | None:
        """Returns the seconds until a rollout would be late, or until another pod is available."""
        if (owner := find(self.api, RESOURCE, *key)) is None:
            return None
        if not is_terminating(owner):
            if fields := [name for name in UNSUPPORTED if owner["spec"].get(name)]:
                message = f"localkube does not do {', '.join(fields)}; a real cluster does"
                self.recorder.record(owner, "NotSupported", message, warning=True)
            self._act(owner, self._pods(owner))
        return self._write_status(owner, self._pods(owner))

    def _pods(self, owner: Object) -> list[Object]:
        return [pod for pod in owned(self.api, "pods", owner) if not is_terminating(pod)]

    def _act(self, owner: Object, pods: Sequence[Object]) -> None:
        """Take the steps that are possible now. Later events trigger the rest."""
        for pod in [pod for pod in pods if is_finished(pod)]:
            delete_pod(self.api, self.recorder, owner, pod)
        desired, current = owner["spec"]["replicas"], revision(owner["spec"]["template"])
        running = [pod for pod in pods if not is_finished(pod)]
        new = [pod for pod in running if pod["metadata"]["labels"].get(HASH) == current]
        old = [pod for pod in running if pod not in new]
        if owner["spec"]["strategy"]["type"] == "Recreate":
            surge, least = 0, 0
        else:
            surge, least = _limits(owner)
        for _ in range(min(desired - len(new), desired + surge - len(running))):
            create_pod(self.api, self.recorder, owner, f"{owner['metadata']['name']}-{current}-", {HASH: current})
        for pod in [*_deletion_order(new)[: max(0, len(new) - desired)], *_replaceable(owner, new, old, least)]:
            delete_pod(self.api, self.recorder, owner, pod)

    def _write_status(self, owner: Object, pods: Sequence[Object]) -> float | None:
        """A count of zero is left out, as Kubernetes does."""
        meta, desired = owner["metadata"], owner["spec"]["replicas"]
        before = owner.get("status") or {}
        current, ready = revision(owner["spec"]["template"]), sum(map(is_ready, pods))
        waits = [seconds for pod in pods if (seconds := _available_in(owner, pod)) is not None]
        available = sum(not seconds for seconds in waits)
        counts = {
            "replicas": len(pods),
            "updatedReplicas": sum(pod["metadata"]["labels"].get(HASH) == current for pod in pods),
            "readyReplicas": ready,
            "availableReplicas": available,
            "unavailableReplicas": max(0, desired - available),
        }
        status: Object = {"observedGeneration": meta["generation"]}
        status |= {name: count or None for name, count in counts.items()}
        progressing = _progressing(owner, before, status)
        status["conditions"] = [_available(before, available >= _limits(owner)[1]), progressing]
        if status != {name: before.get(name) for name in status}:
            self.api.patch(RESOURCE, meta["namespace"], meta["name"], {"status": status}, subresource="status")
        later = [seconds for seconds in waits if seconds]
        if progressing["reason"] == UPDATED:
            deadline = float(owner["spec"]["progressDeadlineSeconds"])
            later.append(max(1.0, deadline - seconds_since(progressing["lastUpdateTime"])))
        return min(later, default=None)


def _limits(owner: Object) -> tuple[int, int]:
    """Return the maximum surge and the minimum number of available pods."""
    desired = owner["spec"]["replicas"]
    rolling = owner["spec"]["strategy"].get("rollingUpdate") or {}
    surge = _number(rolling.get("maxSurge", 0), desired, up=True)
    unavailable = _number(rolling.get("maxUnavailable", 0), desired, up=False)
    return surge, desired - min(desired, unavailable if surge or unavailable else 1)


def _number(value: int | str, whole: int, *, up: bool) -> int:
    """A number, or a percentage of the whole."""
    if isinstance(value, int):
        return value
    share = int(value.removesuffix("%")) * whole
    return -(-share // 100) if up else share // 100


def _deletion_order(pods: Sequence[Object]) -> list[Object]:
    """Sort pods for deletion: unready ones first, then the newest."""
    youngest_first = list(reversed(pods))
    return sorted(youngest_first, key=is_ready)


def _available_in(owner: Object, pod: Object) -> float | None:
    """Seconds until a pod is available, 0 for one that is; None for one that is not ready."""
    if not is_ready(pod):
        return None
    ready = next(condition for condition in pod["status"]["conditions"] if condition["type"] == "Ready")
    least = owner["spec"].get("minReadySeconds") or 0
    since = ready.get("lastTransitionTime")
    return max(0.0, least - seconds_since(since)) if least and since else 0.0


def _replaceable(owner: Object, new: Sequence[Object], old: Sequence[Object], least: int) -> list[Object]:
    """Return the old pods that can be deleted without violating minimum availability."""
    available = [pod for pod in [*new, *old] if _available_in(owner, pod) == 0]
    budget = len(new) + len(old) - least - sum(pod not in available for pod in new)
    spare = len(available) - least
    unready = [pod for pod in old if not is_ready(pod)][: max(0, budget)]
    ready = [pod for pod in old if is_ready(pod)][: max(0, min(spare, budget - len(unready)))]
    return [*unready, *ready]


def _available(before: Object, holds: bool) -> Object:
    reason, words = ("MinimumReplicasAvailable", "has") if holds else ("MinimumReplicasUnavailable", "does not have")
    return _condition(before, "Available", reason, f"Deployment {words} minimum availability.", holds=holds)


def _progressing(owner: Object, before: Object, status: Object) -> Object:
    """Compute the ``Progressing`` condition.

    A completed rollout stays completed even if pods fail later. Any progress restarts the deadline.
    """
    earlier = _previous(before, "Progressing")
    total, updated, available = (status[name] or 0 for name in ("replicas", "updatedReplicas", "availableReplicas"))
    if earlier.get("reason") == ARRIVED and total == updated:
        return earlier
    if total == updated == available == owner["spec"]["replicas"]:
        return _condition(before, "Progressing", ARRIVED, "All pods are of the present template.", moved=True)
    moved = (
        before.get("observedGeneration") != status["observedGeneration"]
        or updated > (before.get("updatedReplicas") or 0)
        or total - updated < (before.get("replicas") or 0) - (before.get("updatedReplicas") or 0)
        or available > (before.get("availableReplicas") or 0)
    )
    if not moved and earlier.get("reason") == LATE:
        return earlier
    if not moved and seconds_since(earlier["lastUpdateTime"]) > owner["spec"]["progressDeadlineSeconds"]:
        message = "The pods of the present template do not get ready."
        return _condition(before, "Progressing", LATE, message, holds=False)
    return _condition(before, "Progressing", UPDATED, "Pods of the present template are made.", moved=moved)


def _previous(status: Object, kind: str) -> Object:
    conditions: list[Object] = status.get("conditions") or []
    return next((condition for condition in conditions if condition["type"] == kind), {})


def _condition(
    before: Object, kind: str, reason: str, message: str, *, holds: bool = True, moved: bool = False
) -> Object:
    """Its time of transition changes only with its status, that of its update also when something ``moved``."""
    condition = {"type": kind, "status": str(holds), "reason": reason, "message": message}
    earlier = _previous(before, kind)
    same = earlier.get("status") == str(holds)
    condition["lastTransitionTime"] = earlier["lastTransitionTime"] if same else now()
    condition["lastUpdateTime"] = earlier["lastUpdateTime"] if same and not moved else now()
    return condition
