"""CronJobs: a Job at each time of a schedule, in UTC or ``timeZone``.

Rules from the Kubernetes documentation ("CronJob"): only the latest missed run is started, and only within
``startingDeadlineSeconds``. ``concurrencyPolicy`` applies while the previous Job is running. Finished Jobs beyond the
history limits are deleted, oldest first.
"""

from __future__ import annotations

import copy
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

from cronsim import CronSim

from localkube.api import Api, Object, Status, find
from localkube.controllers.job import RESOURCE as JOBS
from localkube.controllers.job import outcome
from localkube.controllers.loop import Key, control
from localkube.controllers.pods import is_terminating, keys_of, owned, reference_to
from localkube.controllers.recorder import Recorder

RESOURCE = "cronjobs.batch"
LONGEST_SLEEP = 60.0
"""Maximum sleep in seconds, because timers do not advance while the machine is suspended."""


async def run(api: Api) -> None:
    controller = CronJobs(api, Recorder(api, "cronjob-controller"))
    await control(api, (RESOURCE, JOBS), keys_of(RESOURCE, "CronJob"), controller.reconcile)


@dataclass
class CronJobs:
    api: Api
    recorder: Recorder

    def reconcile(self, key: Key) -> float | None:
        """Return the seconds until the schedule must be checked again."""
        if (owner := find(self.api, RESOURCE, *key)) is None:
            return None
        if is_terminating(owner):
            return None
        self._forget(owner)
        at = None
        now = datetime.now(ZoneInfo(owner["spec"].get("timeZone") or "UTC"))
        if not owner["spec"]["suspend"]:
            at = due(owner, now)
            if at and not self._start(owner, at):
                at = None
        self._write_status(owner, at)
        if owner["spec"]["suspend"]:
            return None
        following = next(CronSim(owner["spec"]["schedule"], now))
        return min(LONGEST_SLEEP, max(0.0, (following - now).total_seconds()))

    def _forget(self, owner: Object) -> None:
        for kind, limit in (("Complete", "successfulJobsHistoryLimit"), ("Failed", "failedJobsHistoryLimit")):
            ended = [job for job in owned(self.api, JOBS, owner) if outcome(job) == kind and not is_terminating(job)]
            for job in ended[: max(0, len(ended) - owner["spec"][limit])]:
                self._delete(owner, job)

    def _start(self, owner: Object, at: datetime) -> bool:
        """Create the Job for this time if the concurrency policy allows it."""
        running = [job for job in owned(self.api, JOBS, owner) if not outcome(job)]
        policy = owner["spec"]["concurrencyPolicy"]
        if running and policy == "Forbid":
            message = "Not starting job because prior execution is running and concurrency policy is Forbid"
            self.recorder.record(owner, "JobAlreadyActive", message)
            return False
        for job in running if policy == "Replace" else []:
            self._delete(owner, job)
        job = _job(owner, at)
        try:
            self.api.create(JOBS, job)
        except Status as status:
            if status.reason != "AlreadyExists":
                message = f"Error creating job: {status.message}"
                self.recorder.record(owner, "FailedCreate", message, warning=True)
                raise
        self.recorder.record(owner, "SuccessfulCreate", f"Created job {job['metadata']['name']}")
        return True

    def _delete(self, owner: Object, job: Object) -> None:
        meta = job["metadata"]
        self.api.delete(JOBS, meta["namespace"], meta["name"], uid=meta["uid"], propagation="Background")
        self.recorder.record(owner, "SuccessfulDelete", f"Deleted job {meta['name']}")

    def _write_status(self, owner: Object, started: datetime | None) -> None:
        meta, before = owner["metadata"], owner.get("status") or {}
        jobs = owned(self.api, JOBS, owner)
        # A reference stays as it was first written, though the Job's version goes on.
        known = {reference["uid"]: reference for reference in before.get("active") or []}
        running = [known.get(job["metadata"]["uid"]) or _reference(job) for job in jobs if not outcome(job)]
        status: Object = {"active": running or None}
        if started:
            status["lastScheduleTime"] = _text(started)
        if ends := _successes(jobs):
            status["lastSuccessfulTime"] = max(ends)
        if status != {name: before.get(name) for name in status}:
            self.api.patch(RESOURCE, meta["namespace"], meta["name"], {"status": status}, subresource="status")


def due(owner: Object, now: datetime) -> datetime | None:
    """Return the latest scheduled time that is due and has no Job yet."""
    earlier = (owner.get("status") or {}).get("lastScheduleTime") or owner["metadata"]["creationTimestamp"]
    since = datetime.fromisoformat(earlier)
    deadline = owner["spec"].get("startingDeadlineSeconds")
    if deadline is not None:
        since = max(since, now - timedelta(seconds=deadline))
    # The search begins before the time that it is given, and this very second counts.
    last = next(CronSim(owner["spec"]["schedule"], now.replace(microsecond=0) + timedelta(seconds=1), reverse=True))
    return last if last > since else None


def _job(owner: Object, at: datetime) -> Object:
    """Build the Job. Its name contains the scheduled minute, which prevents duplicates."""
    template = copy.deepcopy(owner["spec"]["jobTemplate"])
    metadata = template.get("metadata") or {}
    scheduled = {"batch.kubernetes.io/cronjob-scheduled-timestamp": _text(at)}
    return {
        "metadata": {
            "name": f"{owner['metadata']['name']}-{int(at.timestamp()) // 60}",
            "namespace": owner["metadata"]["namespace"],
            "labels": metadata.get("labels") or {},
            "annotations": (metadata.get("annotations") or {}) | scheduled,
            "ownerReferences": [reference_to(owner)],
        },
        "spec": template["spec"],
    }


def _text(time: datetime) -> str:
    return time.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def _reference(job: Object) -> Object:
    meta = job["metadata"]
    head = {"apiVersion": job["apiVersion"], "kind": job["kind"]}
    return head | {name: meta[name] for name in ("name", "namespace", "resourceVersion", "uid")}


def _successes(jobs: Sequence[Object]) -> list[str]:
    return [job["status"]["completionTime"] for job in jobs if outcome(job) == "Complete"]
