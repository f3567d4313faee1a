"""Simulates Kubernetes: controllers observe changes, and pods are created, start and terminate.

Each transition is one function, and they can run in any order. The forecast repeats them until nothing changes
(:mod:`pgherd.forecast.simulation`). Tests delay them.
"""

from __future__ import annotations

from dataclasses import replace

import msgspec

from pgherd.facts.instances import Instance
from pgherd.facts.member_volumes import MemberVolumes
from pgherd.facts.view import fields
from pgherd.facts.workloads import Deployment, StatefulSet
from pgherd.forecast.members import unapplied_decreases
from pgherd.forecast.objects import by_others, pod
from pgherd.forecast.world import World
from pgherd.plan.comparison.template import images, template_of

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

    With the policy ``OrderedReady``, it stops at the first pod that is not ready.
    """
    statefulset = world.observed.statefulset
    if statefulset is None:
        return
    replicas, ordered = statefulset.spec.replicas, statefulset.spec.pod_management_policy == "OrderedReady"
    present = {instance.ordinal: instance for instance in world.observed.instances}
    for ordinal in range(replicas):
        if ordinal not in present:
            _make_pod(world, statefulset, ordinal)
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
        world.remove("Pod", "", instance.name)
        claim = world.observed.volumes.claim_of(instance.name)
        if claim is not None and claim.metadata.deleting:
            world.remove("PersistentVolumeClaim", "", claim.metadata.name)
        if instance.is_leader:
            world.last_decreases = unapplied_decreases(world)
    if ending:
        world.set_instances(instance for instance in world.observed.instances if not instance.terminating)


def _started(instance: Instance) -> Instance:
    return replace(instance, running=True, trouble="")


def _make_pod(world: World, statefulset: StatefulSet, ordinal: int) -> None:
    """Create a pod and its claim from the StatefulSet's templates."""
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
    name, size = MemberVolumes.claim_name(instance.name), world.manifest.spec.volume.size
    if name not in world.observed.claims:
        spec = {"resources": {"requests": {"storage": size}}}
        world.put("PersistentVolumeClaim", by_others("PersistentVolumeClaim", name, key.namespace, {}, spec=spec))
