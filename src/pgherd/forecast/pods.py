"""Simulates Kubernetes: controllers observe changes, and pods are created, start and terminate.

Each transition is one function, and they can run in any order. The forecast repeats them until nothing changes
(:mod:`pgherd.forecast.simulation`). Tests delay them.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import msgspec

from pgherd.facts.deletion_protection import is_protected
from pgherd.facts.instances import Instance
from pgherd.facts.objects.view import View, fields
from pgherd.facts.objects.workloads import Deployment, StatefulSet
from pgherd.facts.volumes.volume_kinds import WAL
from pgherd.forecast.members import unapplied_decreases
from pgherd.forecast.objects import by_others, pod
from pgherd.forecast.world import World
from pgherd.plan.comparison.template import images, template_of
from pgherd.plan.deletion.only_copy import is_backed_up
from pgherd.plan.volumes.consent import has_consent
from pgjobs.keys import ONLY_COPY, PROTECTED

_COUNTS = ("replicas", "updated_replicas", "ready_replicas")


def controllers_observe(world: World) -> None:
    """Let StatefulSets and Deployments observe their latest generation. Pods of Deployments become ready."""
    for kind in ("StatefulSet", "Deployment"):
        for view in world.observed.children.get(kind, {}).values():
            generation = view.metadata.generation
            if isinstance(view, StatefulSet | Deployment) and view.status.observed_generation != generation:
                ready = dict.fromkeys(_COUNTS, view.spec.replicas) if isinstance(view, Deployment) else {}
                status = msgspec.structs.replace(view.status, observed_generation=generation, **ready)
                world.put(kind, msgspec.structs.replace(view, status=status))


def statefulset_scales(world: World) -> None:
    """Run the StatefulSet controller once: create missing pods, then delete the highest surplus pod.

    With the policy ``OrderedReady``, it stops at the first pod that is not ready. It always stops at one that lacks a
    claim.
    """
    statefulset = world.observed.statefulset
    if statefulset is None:
        return
    replicas, ordered = statefulset.spec.replicas, statefulset.spec.pod_management_policy == "OrderedReady"
    present = {instance.ordinal: instance for instance in world.observed.instances}
    for ordinal in range(replicas):
        if ordinal not in present:
            _make_pod(world, statefulset, ordinal)
        elif len(world.observed.kinds_of(present[ordinal].name)) < len(_claim_templates(statefulset)):
            return
        if ordered and not (ordinal in present and present[ordinal].is_healthy):
            return
    surplus = [instance for instance in present.values() if instance.ordinal >= replicas and not instance.terminating]
    if surplus:
        world.end_pod(max(surplus, key=lambda instance: instance.ordinal).name)


def pods_start(world: World) -> None:
    """Start all containers. The model assumes that earlier start failures are over."""
    if any(not (instance.running or instance.terminating or instance.lost) for instance in world.observed.instances):
        world.change_instances(
            lambda instance: (
                instance if instance.running or instance.terminating or instance.lost else _started(instance)
            )
        )


def pods_end(world: World) -> None:
    """Remove terminating pods, and the deleted claims that they kept."""
    ending = [instance for instance in world.observed.instances if instance.terminating]
    for instance in ending:
        for claim in world.observed.claims_of(instance.name).values():
            if claim.metadata.deleting:
                world.remove("PersistentVolumeClaim", "", claim.metadata.name)
        world.remove("Pod", "", instance.name)
        if instance.is_leader:
            world.last_decreases = unapplied_decreases(world)
    if ending:
        world.set_instances(instance for instance in world.observed.instances if not instance.terminating)


def _started(instance: Instance) -> Instance:
    return replace(instance, running=True, trouble="", has_container_error=False)


def _make_pod(world: World, statefulset: StatefulSet, ordinal: int) -> None:
    """Create a pod and its claims from the StatefulSet's templates."""
    template, key = fields(statefulset.spec.template), world.observed.key
    stored = {"spec": {"template": template}}
    instance = Instance(
        name=f"{key.name}-{ordinal}",
        ordinal=ordinal,
        uid=world.uid(),
        address=f"pod {key.name}-{ordinal}",
        template=template_of(stored),
        images=images(stored),
        annotations=template.get("metadata", {}).get("annotations") or {},
    )
    world.put("Pod", pod(template, instance.name, key.namespace, instance.uid))
    world.set_instances([*world.observed.instances, instance])
    for claim in _claim_templates(statefulset):
        kind, name = "PersistentVolumeClaim", f"{claim['metadata']['name']}-{instance.name}"
        if name not in world.observed.all_claims:
            annotations = claim["metadata"].get("annotations") or {}
            # An unbound WAL claim would count as empty.
            bound = {"volumeName": name} if name == WAL.claim_name(instance.name) else {}
            made = by_others(kind, name, key.namespace, annotations, spec=claim["spec"] | bound)
            world.put(kind, _labeled(world, made))


def _labeled(world: World, claim: View) -> View:
    """Give a new claim its labels at once. As steps of their own, they would only lengthen the forecast."""
    observed = world.observed
    is_only_copy = not (has_consent(observed, world.config) or is_backed_up(observed))
    wanted = {ONLY_COPY: is_only_copy, PROTECTED: is_protected(observed.resource)}
    labels = {label: observed.key.name for label, is_wanted in wanted.items() if is_wanted}
    if not labels:
        return claim
    metadata = msgspec.structs.replace(claim.metadata, labels=labels)
    return msgspec.structs.replace(claim, metadata=metadata)


def _claim_templates(statefulset: StatefulSet) -> list[dict[str, Any]]:
    return msgspec.json.decode(statefulset.spec.volume_claim_templates, type=list[dict[str, Any]])
