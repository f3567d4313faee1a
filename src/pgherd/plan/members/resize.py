"""Changes the CPU and memory of running pods in place (the subresource ``pods/resize``).

Invariant: a pod gets the new template digest only after its node reports the new amounts. If the resize is impossible,
refused or late, the pod stays outdated and the rolling update recreates it.

A resize disturbs no client. It reaches all members at once, and waits for no maintenance window. A node supports it if
it reports the resources of running containers, so no version numbers are compared.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any

from pgherd.api.manifest.checks import DATABASE_CONTAINER
from pgherd.facts.instances import Instance
from pgherd.facts.objects.pods import Pod
from pgherd.facts.records.resizes import ResizeRequest, resize_request
from pgherd.plan.annotate import annotate
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.amounts import HALVES, amounts_of, desired_amounts, differing, obstacle, resized_from
from pgherd.plan.comparison.template import is_written, template_of
from pgherd.plan.steps import PatchObject, Step, Wait
from pgjobs.keys import RESIZE, TEMPLATE_DIGEST

PATIENCE = timedelta(minutes=2)
"""Time for a node to apply a resize. It defers one until other pods leave enough room."""
STALE = timedelta(seconds=15)
"""Time for which a pod may still show the node's answer to the previous request."""
RECHECK = 5.0
FALLBACK = "if Kubernetes refuses a resize or the node has no room, the pod is recreated instead"
KEPT_BUFFERS = "shared_buffers keeps its size until the container restarts"


@dataclass(frozen=True, kw_only=True)
class ResizePod(Step):
    """Record the ``request`` on the pod, then send the JSON ``patch``. A refusal is recorded there too."""

    namespace: str
    name: str
    uid: str
    request: ResizeRequest
    patch: tuple[Mapping[str, Any], ...] = field(repr=False)
    notes: tuple[str, ...] = (FALLBACK,)
    """Notes for the forecast."""

    @property
    def subject(self) -> str:
        return f"Pod/{self.name}"

    def describe(self) -> str:
        return f"resize {self.subject} in place"


@dataclass(frozen=True, kw_only=True)
class FinishResize(PatchObject):
    """Give a resized pod the digest of its new template."""

    @property
    def is_routine(self) -> bool:
        return True


def resizable(cluster: Cluster, instance: Instance) -> Pod | None:
    """Return the pod if only its CPU and memory are outdated, and its node can change them in place."""
    statefulset, pod = cluster.statefulset, cluster.observed.child("Pod", instance.name)
    if instance.template == template_of(statefulset):
        is_outdated = RESIZE in instance.annotations  # the manifest was reverted during a resize
    else:
        is_outdated = instance.template in resized_from(statefulset)
    if not is_outdated or not isinstance(pod, Pod) or not instance.running or instance.terminating or instance.lost:
        return None
    status = pod.container(DATABASE_CONTAINER)
    return pod if status is not None and status.resources is not None else None


def why_not_in_place(cluster: Cluster, pod: Pod) -> str:
    """Return why a :func:`resizable` pod must be recreated after all; empty while the resize can succeed."""
    if _is_applied(cluster, pod):
        return ""
    if reason := obstacle(pod, cluster.statefulset):
        return reason
    request = _request(cluster, pod)
    if request is None:
        return ""
    if request.refused:
        return request.refused
    answer = next((one for one in pod.status.conditions if one.type.startswith("PodResize") and one.reason), None)
    waited = cluster.now - request.since
    if waited < (STALE if answer is not None and answer.reason == "Infeasible" else PATIENCE):
        return ""
    return f"its node reports {answer.reason}: {answer.message}" if answer else "its node did not apply the resize"


def plan_resizes(cluster: Cluster, recreated: Mapping[str, str]) -> Iterator[Step]:
    """Resize the pods that are not ``recreated``, once new pods would get the same amounts."""
    current = cluster.observed.statefulset
    pods = [resizable(cluster, one) for one in cluster.observed.instances if one.name not in recreated]
    if not any(pods):
        return
    if current is None or not is_written(current, cluster.statefulset):
        yield Wait(reason="pods are resized once the StatefulSet has the new template", seconds=RECHECK)
        return
    for pod in filter(None, pods):
        metadata = pod.metadata
        if _is_applied(cluster, pod):
            changes = {TEMPLATE_DIGEST: template_of(cluster.statefulset), RESIZE: None}
            yield annotate(pod, changes, "its node has applied the resize", "record the resize", step=FinishResize)
            continue
        step = _resize(cluster, pod)
        if step.patch or _request(cluster, pod) is None:
            yield step
        yield Wait(reason=f"waiting for the node to resize {metadata.name}", seconds=RECHECK)


def _request(cluster: Cluster, pod: Pod) -> ResizeRequest | None:
    """Return the request for the desired template, if it was made."""
    request = resize_request(pod.metadata.annotations)
    return request if request is not None and request.template == template_of(cluster.statefulset) else None


def _is_applied(cluster: Cluster, pod: Pod) -> bool:
    """True if the pod's spec and all its running containers have the desired amounts."""
    desired = desired_amounts(cluster.statefulset)
    specified = [(one.name, amounts_of(one.resources)) for one in pod.spec.containers]
    running = [(one.name, amounts_of(one.resources)) for one in pod.status.container_statuses if one.state.running]
    has_more = any(amounts.keys() - desired[name].keys() for name, amounts in specified if name in desired)
    if has_more and not _is_as_admitted(cluster, pod):
        return False
    return not any(differing(amounts, desired.get(name, {})) for name, amounts in (*specified, *running))


def _is_as_admitted(cluster: Cluster, pod: Pod) -> bool:
    """True if the pod has the desired template, and no request has changed its amounts."""
    is_current = pod.metadata.annotations.get(TEMPLATE_DIGEST) == template_of(cluster.statefulset)
    return is_current and _original_amounts(pod) == _present_amounts(pod)


def _original_amounts(pod: Pod) -> str:
    request = resize_request(pod.metadata.annotations)
    return request.original if request is not None else _present_amounts(pod)


def _present_amounts(pod: Pod) -> str:
    return ", ".join(
        f"{container.name} {'.'.join(key)} {amount}"
        for container in pod.spec.containers
        for key, amount in amounts_of(container.resources).items()
    )


def _resize(cluster: Cluster, pod: Pod) -> ResizePod:
    desired = desired_amounts(cluster.statefulset)
    patch: list[Mapping[str, Any]] = []
    changes, notes = [], [FALLBACK]
    for index, container in enumerate(pod.spec.containers):
        before, after = amounts_of(container.resources), desired.get(container.name, {})
        changed = differing(before, after)
        for half in HALVES:
            if amounts := {name: after[kind, name] for kind, name in changed if kind == half}:
                value = {**getattr(container.resources, half), **amounts}
                patch.append({"op": "add", "path": f"/spec/containers/{index}/resources/{half}", "value": value})
        changes += [f"{container.name} {'.'.join(key)} {before.get(key, 'none')} → {after[key]}" for key in changed]
        is_derived = "shared_buffers" not in (cluster.postgresql.spec.postgresql.parameters or {})
        if container.name == DATABASE_CONTAINER and ("limits", "memory") in changed and is_derived:
            notes.append(KEPT_BUFFERS)
    new_request = ResizeRequest(template_of(cluster.statefulset), cluster.now, original=_original_amounts(pod))
    return ResizePod(
        reason=f"the resources changed: {', '.join(changes)}" if changes else "the resources changed",
        namespace=pod.metadata.namespace,
        name=pod.metadata.name,
        uid=pod.metadata.uid,
        request=_request(cluster, pod) or new_request,
        patch=tuple(patch),
        notes=tuple(notes),
    )
