"""Recognizes restarts that would change nothing, so that they are reported instead of repeated forever.

Kubernetes labels each pod with the revision of its template. If a pod of the current revision is outdated from the
start, its successor would be too. A restart of PostgreSQL leaves no such trace, so the executor records a futile one.
"""

from __future__ import annotations

from collections.abc import Mapping

from pgherd.facts.instances import Instance
from pgherd.facts.objects.workloads import REVISION
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.template import flag_in_template, is_written
from pgherd.plan.members.causes import creation_reason
from pgherd.plan.plan import Blocked
from pgjobs.keys import FUTILE_RESTART

RESTARTS = 2
"""A replica may need a second restart, if it had not replayed the primary's lower values before the first."""


def futile_recreations(cluster: Cluster, outdated: Mapping[str, str]) -> dict[str, Blocked]:
    """Return those of the ``outdated`` pods that must stay, each with its report."""
    return {
        instance.name: Blocked(f"recreate Pod/{instance.name} ({reason})", futile, alarm=True)
        for instance in cluster.observed.instances
        if (reason := outdated.get(instance.name)) and (futile := _why_not_recreate(cluster, instance, reason))
    }


def _why_not_recreate(cluster: Cluster, instance: Instance, reason: str) -> str:
    """Return why a new pod would be outdated for the same ``reason``; empty if it can help."""
    statefulset, pod = cluster.observed.statefulset, cluster.observed.child("Pod", instance.name)
    if statefulset is None or pod is None or pod.metadata.labels.get(REVISION) != statefulset.status.update_revision:
        return ""
    if not is_written(statefulset, cluster.statefulset):
        return ""
    if instance.flagged:
        return flag_in_template("StatefulSet", statefulset)
    if reason != creation_reason(cluster, instance):
        return ""
    fix = "check what admission webhooks change in it"
    return f"it was created from the current template, so a new pod would be the same; {fix}"


def restart_record(started_at: str, reason: str, attempts: int) -> dict[str, str]:
    """Return the annotation of a pod whose postmaster was started for ``reason``, and still needs a restart."""
    return {FUTILE_RESTART: f"{attempts} {started_at} {reason}"}


def futile_restarts(instance: Instance, reason: str) -> int:
    """Count the consecutive restarts for ``reason`` that led to the running postmaster."""
    attempts, _, subject = instance.annotations.get(FUTILE_RESTART, "").partition(" ")
    return int(attempts) if attempts.isdecimal() and subject == f"{instance.started_at} {reason}" else 0


def why_not_restart(cluster: Cluster, instance: Instance, reason: str) -> str:
    """Return an explanation if no attempt for ``reason`` remains; otherwise empty."""
    if futile_restarts(instance, reason) < RESTARTS:
        return ""
    fix = f"check its replay lag and ALTER SYSTEM, then run pgherd restart {cluster.observed.key.name}"
    return f"{RESTARTS} restarts did not apply these values; {fix}"
