"""Ends the pods of finished Jobs that an injected sidecar keeps running.

Such a pod would never complete, and its CronJob would start no further Job. So the pod gets the phase that the exit
code of its own container calls for. The Job counts that phase, and the kubelet stops the sidecar and keeps the logs.
Deleting the pod would lose them, and would count as a failure.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.labels import BACKUP_PROOF, LOGICAL_BACKUP
from pgherd.facts.objects.pods import Pod
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import PatchObject
from pgjobs.keys import JOB_POD_ENDED

CONTAINERS = {LOGICAL_BACKUP: "logical-backup", BACKUP_PROOF: "backup-proof"}
"""Label ``application`` of a Job's pod → the container that does the work."""


def plan_finished_jobs(cluster: Cluster) -> Iterator[PatchObject]:
    """End each pod whose own container has exited while another one runs."""
    for pod in cluster.observed.children.get("Pod", {}).values():
        if not isinstance(pod, Pod) or pod.status.phase != "Running" or pod.metadata.deleting:
            continue
        own = pod.container(CONTAINERS.get(pod.metadata.labels.get("application", ""), ""))
        others = [status.name for status in pod.status.container_statuses if status.state.terminated is None]
        if own is None or own.state.terminated is None or not others:
            continue
        phase = "Failed" if own.state.terminated.exit_code else "Succeeded"
        # If a kubelet has restored the phase, the annotation must change again.
        attempt = pod.metadata.resource_version
        yield PatchObject(
            reason=f"container {own.name} has exited, and {', '.join(others)} keeps the pod running",
            kind="Pod",
            namespace=pod.metadata.namespace,
            name=pod.metadata.name,
            resource_version=attempt,
            subresource="status",
            patch={"metadata": {"annotations": {JOB_POD_ENDED: f"{phase} {attempt}"}}, "status": {"phase": phase}},
            what=f"set phase {phase}",
        )
