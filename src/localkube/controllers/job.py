"""The Job controller: one pod that must succeed once, retried up to ``backoffLimit`` times.

Rules from the Kubernetes documentation ("Jobs"): failed pods are kept for their logs, and the backoff is 10, 20, 40 …
600 seconds. A finished Job and its pods are deleted after ``ttlSecondsAfterFinished``. A Job with unsupported features
(parallelism, restarts in place, a deadline) gets an event and is not started.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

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
    phase,
)
from localkube.controllers.recorder import Recorder, now, seconds_since

RESOURCE = "jobs.batch"
FIRST_PAUSE, LONGEST_PAUSE = 10.0, 600.0
SUPPORTED: dict[str, tuple[Any, ...]] = {
    "parallelism": (1,),
    "completions": (1, None),
    "completionMode": ("NonIndexed",),
    "suspend": (False,),
    "activeDeadlineSeconds": (None,),
    "podFailurePolicy": (None,),
    "successPolicy": (None,),
}
"""Values of these fields with which a Job is run."""


async def run(api: Api) -> None:
    controller = Jobs(api, Recorder(api, "job-controller"))
    await control(api, (RESOURCE, "pods"), keys_of(RESOURCE, "Job"), controller.reconcile)


def outcome(job: Object) -> str:
    """``Complete`` or ``Failed``; empty while it is not finished."""
    conditions = (job.get("status") or {}).get("conditions") or []
    return next((c["type"] for c in conditions if c["type"] in ("Complete", "Failed") and c["status"] == "True"), "")


@dataclass
class Jobs:
    api: Api
    recorder: Recorder

    def reconcile(self, key: Key) -> float | None:
        """Returns the seconds until there is more to do, None if only an event can bring that."""
        if (job := find(self.api, RESOURCE, *key)) is None:
            return None
        if is_terminating(job):
            return None
        if outcome(job):
            return self._retire(job)
        if fields := list(_unsupported(job)):
            message = f"localkube does not run a Job with {', '.join(fields)}; a real cluster does"
            self.recorder.record(job, "NotSupported", message, warning=True)
            return None
        pods = owned(self.api, "pods", job)
        pause = None
        verdict = _verdict(job, pods)
        if verdict:
            for pod in [pod for pod in pods if not is_finished(pod) and not is_terminating(pod)]:
                delete_pod(self.api, self.recorder, job, pod)
        elif all(map(is_finished, pods)):
            pause = _pause(pods)
            if not pause:
                create_pod(self.api, self.recorder, job, f"{job['metadata']['name']}-", {})
        self._write_status(job, owned(self.api, "pods", job), verdict)
        return pause

    def _retire(self, job: Object) -> float | None:
        """Delete a finished Job when its TTL expires."""
        keep = job["spec"].get("ttlSecondsAfterFinished")
        if keep is None:
            return None
        ended = max(c["lastTransitionTime"] for c in job["status"]["conditions"])
        left = float(keep) - seconds_since(ended)
        if left > 0:
            return left
        meta = job["metadata"]
        self.api.delete(RESOURCE, meta["namespace"], meta["name"], uid=meta["uid"], propagation="Background")
        return None

    def _write_status(self, job: Object, pods: Sequence[Object], verdict: Sequence[Object]) -> None:
        meta, before = job["metadata"], job.get("status") or {}
        active = [pod for pod in pods if not is_finished(pod) and not is_terminating(pod)]
        status: Object = {
            "startTime": before.get("startTime") or now(),
            "active": len(active) or None,
            "ready": sum(map(is_ready, active)),
            "succeeded": sum(phase(pod) == "Succeeded" for pod in pods) or None,
            "failed": sum(phase(pod) == "Failed" for pod in pods) or None,
        }
        if verdict:
            status["conditions"] = verdict
            reason, message = verdict[-1].get("reason", ""), verdict[-1].get("message", "")
            if verdict[-1]["type"] == "Complete":
                status["completionTime"] = now()
                self.recorder.record(job, "Completed", "Job completed")
            else:
                self.recorder.record(job, reason, message, warning=True)
        if status != {name: before.get(name) for name in status}:
            self.api.patch(RESOURCE, meta["namespace"], meta["name"], {"status": status}, subresource="status")


def _unsupported(job: Object) -> Iterator[str]:
    spec = job["spec"]
    yield from (f"{name}: {spec[name]}" for name, values in SUPPORTED.items() if spec.get(name) not in values)
    policy = spec["template"]["spec"]["restartPolicy"]
    if policy != "Never":
        yield f"restartPolicy: {policy}"


def _verdict(job: Object, pods: Sequence[Object]) -> list[Object]:
    """The conditions that end the Job; none while it goes on."""
    if any(phase(pod) == "Succeeded" for pod in pods):
        why = {"reason": "CompletionsReached", "message": "Reached expected number of succeeded pods"}
        kinds = ("SuccessCriteriaMet", "Complete")
    elif sum(phase(pod) == "Failed" for pod in pods) > job["spec"]["backoffLimit"]:
        why = {"reason": "BackoffLimitExceeded", "message": "Job has reached the specified backoff limit"}
        kinds = ("FailureTarget", "Failed")
    else:
        return []
    times = {"lastProbeTime": now(), "lastTransitionTime": now()}
    return [{"type": kind, "status": "True", **times, **why} for kind in kinds]


def _pause(failed: Sequence[Object]) -> float:
    """Seconds until the next try; 0 for the first."""
    if not failed:
        return 0.0
    ended = max(_end(pod) for pod in failed)
    pause = min(LONGEST_PAUSE, FIRST_PAUSE * 2.0 ** (len(failed) - 1))
    return max(0.0, pause - seconds_since(ended))


def _end(pod: Object) -> str:
    states = [c.get("state", {}).get("terminated") or {} for c in pod["status"].get("containerStatuses") or []]
    return max((state.get("finishedAt", "") for state in states), default="") or str(
        pod["metadata"]["creationTimestamp"]
    )
