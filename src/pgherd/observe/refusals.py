"""Reads why Kubernetes withholds a pod or a volume. Only events say that, and they are listed if one is overdue."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from pgherd.errors import Forbidden, KubernetesError, Unreachable
from pgherd.facts.objects.shared_objects import Event
from pgherd.facts.objects.view import View
from pgherd.facts.objects.workloads import CronJob
from pgherd.facts.observed import Observed
from pgherd.facts.refusals import Refusals, quote
from pgherd.kube.reader import Reader, Selection
from pgherd.kube.resources import EVENTS

USUAL = timedelta(seconds=10)
"""Age below which an object is not looked into. Each list reads all events of the namespace."""
_FAILURES = ("FailedCreate", "ProvisioningFailed", "FailedBinding", "FailedMount", "FailedCreatePodSandBox")
_SUCCESSES = ("SuccessfulCreate", "Pulling", "Pulled")


class _Due(NamedTuple):
    """Something that ``child`` lacks. The events of the object ``uid`` that are not older than ``since`` say why."""

    child: View
    what: str
    uid: str
    since: str
    silence: str = ""
    """What it means if there is no such event."""


async def read_refusals(kube: Reader, observed: Observed, now: datetime) -> Refusals:
    """Return the current refusals. A failed request is no error, because they only explain."""
    due = [*_members(observed), *_starts(observed), *_volumes(observed), *_jobs(observed)]
    overdue = (one for one in due if not one.since or now - datetime.fromisoformat(one.since) >= USUAL)
    quotes, unread = {}, ""
    try:
        for one in overdue:
            events = await kube.list(EVENTS, Selection(observed.key.namespace, fields=f"involvedObject.uid={one.uid}"))
            if message := _current_failure(events, one.since) or one.silence:
                quotes[one.child.metadata.uid] = quote(one.what, message)
    except Forbidden:
        unread = "the permission to list events is missing"
    except (KubernetesError, Unreachable):
        unread = "events cannot be listed"
    return Refusals(quotes, bool(due), unread)


def _current_failure(events: Sequence[Event], since: str) -> str:
    """Return the message of the last failure, unless a success has followed it. Events stay for an hour."""
    since = max([since, *(event.time for event in events if event.reason in _SUCCESSES)])
    failures = ((event.time, event.message) for event in events if event.reason in _FAILURES and event.time >= since)
    return max(failures, default=("", ""))[1]


def _members(observed: Observed) -> Iterator[_Due]:
    statefulset, pods = observed.statefulset, list(observed.pods)
    if statefulset is None or statefulset.metadata.deleting or len(pods) >= statefulset.spec.replicas:
        return
    predecessors = (one for position, one in enumerate(observed.instances) if one.ordinal == position)
    if statefulset.spec.pod_management_policy == "Parallel" or all(one.ready for one in predecessors):
        since = max(one.metadata.creation_timestamp or "" for one in (statefulset, *pods))
        yield _Due(statefulset, "a database pod", statefulset.metadata.uid, since)


def _starts(observed: Observed) -> Iterator[_Due]:
    """A pod gets its first condition from its scheduler, and its address after its volumes are mounted."""
    for pod in observed.pods:
        if pod.status.phase != "Pending" or pod.status.pod_ip or pod.metadata.deleting:
            continue
        uid, since, scheduler = pod.metadata.uid, pod.metadata.creation_timestamp or "", pod.spec.scheduler_name
        if pod.spec.node_name:
            yield _Due(pod, "to start the pod", uid, since)
        elif not pod.status.conditions and scheduler not in ("", "default-scheduler"):
            yield _Due(pod, "a node", uid, since, f"no scheduler named {scheduler} has answered")


def _volumes(observed: Observed) -> Iterator[_Due]:
    for instance in observed.instances:
        claims = () if instance.running else observed.claims_of(instance.name).values()
        for claim in (claim for claim in claims if not claim.spec.volume_name):
            metadata = claim.metadata
            yield _Due(claim, f"a volume for {metadata.name}", metadata.uid, metadata.creation_timestamp or "")


def _jobs(observed: Observed) -> Iterator[_Due]:
    started = {pod.metadata.labels.get("job-name") for pod in observed.children.get("Pod", {}).values()}
    schedules = (one for one in observed.children.get("CronJob", {}).values() if isinstance(one, CronJob))
    for schedule in schedules:
        for job in schedule.status.active:
            if job.get("uid") and job.get("name") not in started:
                yield _Due(
                    schedule, f"the pod of Job {job.get('name')}", job["uid"], schedule.status.last_schedule_time
                )
