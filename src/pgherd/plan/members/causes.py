"""Every reason for which pgherd recreates a database pod or restarts PostgreSQL.

The planner takes its decisions and messages from here, and the page "When pods restart" is generated from this module.
:mod:`pgherd.plan.disturbance` decides in which pass a restart may transition.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace

from pgherd.api.manifest.checks import DATABASE_CONTAINER
from pgherd.desired.version import desired_version
from pgherd.facts.instances import Instance
from pgherd.facts.members import Member
from pgherd.facts.minor_versions import older_members
from pgherd.facts.no_data import never_started
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.requested_images import requested_images
from pgherd.facts.objects.workloads import REVISION
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.template import images, template_of
from pgherd.plan.members.failed_start import cannot_start
from pgherd.plan.members.node_drain import moves_alone
from pgherd.plan.members.resize import resizable, why_not_in_place
from pgherd.plan.members.scaling import live_replicas
from pgherd.plan.steps import Manifest
from pgjobs.keys import ROLLING_UPDATE_FLAG, ROLLING_UPDATE_REASON, TEMPLATE_CHANGE


@dataclass(frozen=True)
class Cause:
    """A ``message`` template for plans, events and the history, and its ``explanation`` in Markdown."""

    message: str
    explanation: str

    def reason(self, detail: str = "", **fields: str) -> str:
        """Fill in the message and append the detail, if any."""
        message = self.message.format(**fields)
        return f"{message}: {detail}" if detail else message


RECREATE_POD = (
    FLAG := Cause(
        "it carries the rolling update flag",
        f'The pod has the annotation `{ROLLING_UPDATE_FLAG}: "true"`. You can set it yourself. pgherd sets it when the '
        "superuser or replication password changes, and at takeover if the Zalando operator would recreate the pod.",
    ),
    TEMPLATE := Cause(
        "the pod template changed",
        "The manifest or the operator configuration changed a field of the pod, such as environment, labels, "
        "volumes, sidecars or scheduling. The message lists the fields. Annotations need no new pod. CPU and memory "
        "need one only if the node does not support resizing in place.",
    ),
    IMAGE := Cause(
        "the image of container {container} changed to {image}",
        "A container has a new image. With `enable_lazy_spilo_upgrade`, this alone does not recreate a pod, "
        "unless a member is [too old for the data](minor-update-details.md#failover-during-an-update). "
        "An image that an admission webhook has rewritten is not new.",
    ),
    NO_RESIZE := Cause(
        "it cannot be resized in place",
        "CPU or memory changed, and the [resize](../changes.md#cpu-and-memory) is impossible, was refused, or took "
        "more than two minutes. The message says which.",
    ),
    BOOTSTRAP := Cause(
        "bootstrap failed, and the bootstrap configuration changed",
        "A new cluster failed to initialize, and its manifest has changed since.",
    ),
    NO_VOLUME := Cause(
        "the claim never got a volume, and spec.volume has changed since",
        "A new member waits for a volume that Kubernetes does not provide. Its empty claim is replaced too.",
    ),
    NODE_DRAIN := Cause(
        "it is the only member, and its node {node} is {state}",
        "The node of a single-member cluster is being drained. The pod moves only in a maintenance window or after "
        "`pgherd now`.",
    ),
)
"""Causes of a rolling update. The first one that applies to a pod is reported."""

RESTART_POSTGRESQL = (
    PARAMETER := Cause(
        "a parameter needs a restart",
        "Patroni reports a pending restart, for example after a change to `shared_buffers` or `max_connections`.",
    ),
)
"""Causes of a restart inside the running pod."""


def pods_to_recreate(cluster: Cluster) -> Mapping[str, str]:
    """Map each pod that must be recreated to the reason. Pods that are being removed are skipped."""
    lazy = bool(cluster.config.enable_lazy_spilo_upgrade) and not older_members(cluster.observed)
    reasons = {
        instance.name: _outdated_reason(cluster, instance, lazy=lazy and not cannot_start(cluster, instance))
        or _bootstrap_reason(cluster, instance)
        or _drain_reason(cluster, instance)
        for instance in cluster.observed.instances
        if not instance.terminating and instance.ordinal < live_replicas(cluster)
    }
    return {name: reason for name, reason in reasons.items() if reason}


def creation_reason(cluster: Cluster, instance: Instance) -> str:
    """Return why the pod is outdated in a part that pgherd never changes on a running pod; empty if it is not."""
    created = replace(instance, flagged=False, template="")
    return template_reason(created, cluster.statefulset, lazy=False) or _bootstrap_reason(cluster, instance)


def restart_reason(member: Member) -> str:
    """Return the reason for a member's pending restart."""
    changes = (f"{change.parameter} {change.old} → {change.new}" for change in member.pending_changes)
    return PARAMETER.reason(", ".join(changes))


def template_reason(instance: Instance, statefulset: Manifest, *, lazy: bool) -> str:
    """Return why the pod is flagged or differs from the desired template; empty if it is up to date.

    A pod without a digest was created by another operator and is assumed to match. It gets the digest once pgherd has
    written the StatefulSet (:mod:`pgherd.plan.members.pod_annotations`).
    """
    if instance.flagged:
        return FLAG.reason(instance.annotations.get(ROLLING_UPDATE_REASON, ""))
    if instance.template and instance.template != template_of(statefulset):
        return TEMPLATE.reason((statefulset.get("metadata", {}).get("annotations") or {}).get(TEMPLATE_CHANGE, ""))
    if not lazy:
        requested = requested_images(instance.annotations)
        for name, image in images(statefulset).items():
            if image not in (instance.images.get(name, image), requested.get(name)):
                return IMAGE.reason(container=name, image=image)
    return ""


def _outdated_reason(cluster: Cluster, instance: Instance, *, lazy: bool) -> str:
    """Like :func:`template_reason`, but CPU and memory count only if they cannot change in place."""
    pod = resizable(cluster, instance)
    if pod is None:
        return template_reason(instance, cluster.statefulset, lazy=lazy)
    resized = replace(instance, template=template_of(cluster.statefulset))
    if reason := template_reason(resized, cluster.statefulset, lazy=lazy):
        return reason
    return NO_RESIZE.reason(reason) if (reason := why_not_in_place(cluster, pod)) else ""


def _bootstrap_reason(cluster: Cluster, instance: Instance) -> str:
    """Return a reason if the pod failed to bootstrap with a configuration that has changed since.

    Patroni reads that configuration from the pod's environment, and the template digest omits it. No data can be lost,
    because no member has ever started. A running container may be hours into a restore, even after a restart, so the
    pod is recreated only between two attempts.
    """
    pod, statefulset = cluster.observed.child("Pod", instance.name), cluster.observed.statefulset
    if not isinstance(pod, Pod) or statefulset is None:
        return ""
    if instance.trouble and not instance.running and _has_other_version(pod, desired_version(cluster.context)):
        return BOOTSTRAP.reason("the major version")
    state = cluster.observed.known_state
    is_hidden = cluster.context.store.is_etcd and not state.is_copy
    if state.is_initialized or (is_hidden and not never_started(cluster.observed)):
        return ""
    container, revision = pod.container(DATABASE_CONTAINER), pod.metadata.labels.get(REVISION)
    has_failed = container is not None and container.restart_count > 0 and container.state.running is None
    if not has_failed or not revision or revision == statefulset.status.update_revision:
        return ""
    return BOOTSTRAP.reason()


def _has_other_version(pod: Pod, version: str) -> bool:
    """True if the pod was created before ``PGVERSION`` was corrected. Another member may have started since."""
    return any(container.version not in ("", version) for container in pod.spec.containers)


def _drain_reason(cluster: Cluster, instance: Instance) -> str:
    if not moves_alone(cluster, instance):
        return ""
    return NODE_DRAIN.reason(node=instance.node, state=cluster.observed.leaving[instance.node])
