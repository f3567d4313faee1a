"""Tells a member that cannot start from one that starts slowly.

A *refusal* is an error from Kubernetes or PostgreSQL. A member without one is *overdue* after the option
``pod_label_wait_timeout``, which must cover a new node and an image pull. A member that recovers, rewinds or copies its
data is never overdue. Neither is one whose state is unknown.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta

from pgherd.api.duration import format_duration
from pgherd.api.manifest.checks import DATABASE_CONTAINER
from pgherd.facts.instances import PATRONI_STATUS, Instance
from pgherd.facts.objects.pods import ContainerStatus, Pod
from pgherd.facts.observed import Observed
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.template import template_of
from pgherd.plan.explain.diagnosis import cause
from pgherd.plan.steps import Manifest

STEADY_AFTER = timedelta(seconds=20)
"""Time for which a restarted container must run. One that keeps crashing is ready for a moment at each start."""
_NO_ERRORS = ("", "ContainerCreating", "PodInitializing")
_FAILED_STATES = ("start failed", "restart failed")


@dataclass(frozen=True)
class Refusal:
    """``restarts`` is set for a crash, which Kubernetes keeps reporting until the next attempt."""

    cause: str
    restarts: int | None = None


def works(instance: Instance) -> bool:
    """True if the member's server answers, and Services may route to its pod."""
    return instance.is_healthy and instance.ready and bool(instance.started_at) and not instance.trouble


def is_steady(cluster: Cluster, instance: Instance) -> bool:
    """True if the pod is ready, and neither a new liveness probe nor a repeated crash is still to be expected."""
    pod, probe = _pod(cluster.observed, instance), _new_probe(cluster)
    if pod is None or not instance.ready:
        return False
    for container in pod.status.container_statuses:
        started = container.state.running.started_at if container.state.running else None
        if container.name == DATABASE_CONTAINER:
            needed = _time_to_fail(probe) if probe else None
        else:
            needed = STEADY_AFTER if container.restart_count else None
        if started and needed and cluster.now - datetime.fromisoformat(started) < needed:
            return False
    return True


def database_container(template: Manifest) -> Manifest:
    return next((one for one in template["spec"]["containers"] if one["name"] == DATABASE_CONTAINER), {})


def cannot_start(cluster: Cluster, instance: Instance) -> bool:
    """True if the member is refused or overdue."""
    return refusal(cluster, instance) is not None or bool(why_overdue(cluster, instance))


def needs_repair(cluster: Cluster, instance: Instance) -> bool:
    """True if the pod neither serves nor works on its data, so that replacing it interrupts nothing."""
    pod = _pod(cluster.observed, instance)
    if pod is None or instance.is_healthy:
        return False
    container = pod.container(DATABASE_CONTAINER)
    is_running = instance.running or (container is not None and container.state.running is not None)
    return not is_running or cannot_start(cluster, instance)


def refusal(cluster: Cluster, instance: Instance) -> Refusal | None:
    """Return the present error of a container or of the server."""
    pod = _pod(cluster.observed, instance)
    if pod is None:
        return None
    if _server_fails(instance):
        return Refusal(instance.start_failure or "Patroni reports that PostgreSQL failed to start")
    containers = (*pod.status.init_container_statuses, *pod.status.container_statuses)
    if any(_has_error(one) and not _crashes(one) for one in containers):
        return Refusal(instance.trouble)
    restarts = sum(one.restart_count for one in containers)
    if _is_ended_by_probe(cluster, instance):
        return Refusal("PostgreSQL's container keeps restarting since its liveness probe changed", restarts)
    # A sidecar may crash for as long as PostgreSQL is starting.
    if any(map(_crashes, containers)) and (instance.is_healthy or not instance.running):
        return Refusal(instance.trouble, restarts)
    return None


def why_overdue(cluster: Cluster, instance: Instance) -> str:
    """Return what an overdue member waits for; otherwise empty."""
    pod, timeout = _pod(cluster.observed, instance), cluster.config.timeouts.pod_label_wait_timeout
    created = pod.metadata.creation_timestamp if pod is not None else None
    if pod is None or not created or cluster.now - datetime.fromisoformat(created) < timeout:
        return ""
    obstacle = _obstacle(cluster, instance, pod)
    return obstacle and f"after {format_duration(timeout)}: {cause(cluster.observed, instance) or obstacle}"


def _obstacle(cluster: Cluster, instance: Instance, pod: Pod) -> str:
    if pod.status.phase == "Pending":
        return "its pod is pending"
    if instance.is_healthy:
        sidecars = (one for one in pod.status.container_statuses if one.name != DATABASE_CONTAINER)
        return next((f"container {one.name} is not ready" for one in sidecars if not one.ready), "")
    if any(one.is_running and one.kind.replaces_data for one in cluster.observed.operations or ()):
        return ""
    if instance.status is not None:
        return "its data directory is empty" if instance.has_no_readable_data else ""
    may_have_joined = instance.role or instance.member or PATRONI_STATUS in instance.annotations
    is_absent = instance.waits_for_store if cluster.context.store.is_etcd else not may_have_joined
    return "its Patroni has not joined the cluster" if is_absent else ""


def _pod(observed: Observed, instance: Instance) -> Pod | None:
    """Return the member's pod if its status can be trusted."""
    pod = observed.child("Pod", instance.name)
    return pod if isinstance(pod, Pod) and not instance.lost and not instance.terminating else None


def _new_probe(cluster: Cluster) -> Manifest | None:
    """Return the liveness probe of the stored template if the last working one had another."""
    live, record = cluster.observed.statefulset, cluster.context.last_working
    if live is None or record is None:
        return None
    probe = database_container(live.requested_template).get("livenessProbe")
    return probe if probe != database_container(record.template).get("livenessProbe") else None


def _time_to_fail(probe: Manifest) -> timedelta:
    """Return the time after which a failing probe has ended its container, with two periods to spare."""
    period = max(probe.get("periodSeconds", 10), probe.get("timeoutSeconds", 1))
    return timedelta(seconds=probe.get("initialDelaySeconds", 0) + period * (probe.get("failureThreshold", 3) + 2))


def _is_ended_by_probe(cluster: Cluster, instance: Instance) -> bool:
    """A container that its probe ends exits without an error, and starts again at once."""
    is_suspect = instance.restarts > 0 and not instance.exit_message and bool(_new_probe(cluster))
    return is_suspect and instance.template == template_of(cluster.statefulset) and not is_steady(cluster, instance)


def _server_fails(instance: Instance) -> bool:
    status, member = instance.status, instance.member
    if status is None or not status.is_down:
        return False
    return status.state.startswith(_FAILED_STATES) or (member is not None and bool(member.start_failure))


def _has_error(container: ContainerStatus) -> bool:
    return container.state.waiting is not None and container.state.waiting.reason not in _NO_ERRORS


def _crashes(container: ContainerStatus) -> bool:
    waiting, ended = container.state.waiting, container.state.terminated
    return (waiting is not None and waiting.reason == "CrashLoopBackOff") or (
        ended is not None and ended.exit_code != 0
    )
