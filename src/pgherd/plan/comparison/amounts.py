"""Compares the CPU and memory of templates and pods, to find the changes that need no new pod.

The template digest covers resources, and pods of earlier versions carry it. So the StatefulSet lists the earlier
digests that differ from its own only in CPU and memory. A pod with such a digest can be resized in place.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator, Mapping
from typing import Any

from pgherd.api.quantity import parse
from pgherd.facts.objects.pods import Container, Pod, Resources
from pgherd.facts.objects.view import fields
from pgherd.facts.objects.workloads import StatefulSet
from pgherd.plan.comparison.template import template_digest, template_of
from pgherd.plan.steps import Manifest
from pgjobs.keys import RESIZED_FROM

RESIZABLE = ("cpu", "memory")
HALVES = ("requests", "limits")

Amounts = dict[tuple[str, str], str]
"""(``requests`` or ``limits``, ``cpu`` or ``memory``) → quantity."""


def with_resized_from(current: StatefulSet, statefulset: Manifest, in_use: Collection[str]) -> Manifest:
    """Annotate the desired StatefulSet with the resizable digests. ``in_use`` are the digests of the pods."""
    stored = fields(current.spec.template)
    previous = template_of({"spec": {"template": stored}})
    digests = set(filter(None, current.metadata.annotations.get(RESIZED_FROM, "").split(",")))
    if previous != template_of(statefulset):
        is_resize = template_digest(with_amounts_of(stored, statefulset["spec"]["template"])) == previous
        digests = {previous, *digests.intersection(in_use)} if is_resize else set()
    if not digests:
        return statefulset
    metadata = statefulset["metadata"]
    annotations = {**metadata.get("annotations", {}), RESIZED_FROM: ",".join(sorted(digests))}
    return {**statefulset, "metadata": {**metadata, "annotations": annotations}}


def resized_from(statefulset: Manifest) -> list[str]:
    """Return the digests that differ from the template's only in CPU and memory."""
    text: str = statefulset["metadata"].get("annotations", {}).get(RESIZED_FROM, "")
    return text.split(",") if text else []


def with_amounts_of(stored: Manifest, desired: Manifest) -> Manifest:
    """Return the desired template with the CPU and memory of the stored one."""
    before = {one["name"]: one.get("resources") or {} for one in (stored.get("spec") or {}).get("containers") or ()}
    containers = []
    for container in desired["spec"]["containers"]:
        old, new = before.get(container["name"], {}), container.get("resources") or {}
        resources = {key: value for key, value in new.items() if key not in HALVES}
        for half in HALVES:
            amounts = {name: text for name, text in new.get(half, {}).items() if name not in RESIZABLE}
            amounts |= {name: text for name, text in old.get(half, {}).items() if name in RESIZABLE}
            resources |= {half: amounts} if amounts else {}
        rest = {key: value for key, value in container.items() if key != "resources"}
        containers.append({**rest, "resources": resources} if resources else rest)
    return {**desired, "spec": {**desired["spec"], "containers": containers}}


def amounts_of(resources: Resources | None) -> Amounts:
    """Return the CPU and memory of a container's spec or status."""
    halves = {"requests": resources.requests, "limits": resources.limits} if resources is not None else {}
    return _amounts(halves)


def desired_amounts(statefulset: Manifest) -> dict[str, Amounts]:
    """Map each container to its amounts in a new pod, where a missing request defaults to the limit."""
    desired = {}
    for container in statefulset["spec"]["template"]["spec"]["containers"]:
        resources = container.get("resources") or {}
        desired[container["name"]] = _amounts({"requests": resources.get("limits") or {}}) | _amounts(resources)
    return desired


def _amounts(resources: Mapping[str, Any]) -> Amounts:
    halves = ((half, resources.get(half) or {}) for half in HALVES)
    return {(half, name): str(amounts[name]) for half, amounts in halves for name in RESIZABLE if name in amounts}


def differing(before: Amounts, after: Amounts) -> list[tuple[str, str]]:
    """Return the keys of ``after`` whose amounts differ, in the precision of a node: millicores and bytes."""
    return [key for key in after if key not in before or _units(key, before[key]) != _units(key, after[key])]


def _units(key: tuple[str, str], text: str) -> int:
    return math.ceil(parse(text) * (1000 if key[1] == "cpu" else 1))


def obstacle(pod: Pod, statefulset: Manifest) -> str:
    """Return why the pod cannot get the template's amounts while it runs; empty if it can."""
    return next(_obstacles(pod, statefulset), "")


def _obstacles(pod: Pod, statefulset: Manifest) -> Iterator[str]:
    desired = desired_amounts(statefulset)
    present = {one.name: amounts_of(one.resources) for one in (*pod.spec.containers, *pod.spec.init_containers)}
    before, after = _quality(present.values()), _quality({**present, **desired}.values())
    if before != after:
        yield f"its QoS class changes from {before} to {after}"
    for container in pod.spec.containers:
        if container.name in desired:
            yield from _of_container(pod, container, desired[container.name])
    for container in statefulset["spec"]["template"]["spec"]["containers"]:
        for variable in container.get("env") or ():
            reference = (variable.get("valueFrom") or {}).get("resourceFieldRef") or {}
            source = reference.get("containerName") or container["name"]
            changed = differing(present.get(source, {}), desired.get(source, {}))
            if tuple(reference.get("resource", "").split(".")) in changed:
                yield f"the variable {variable['name']} of container {container['name']} is set from its resources"


def _of_container(pod: Pod, container: Container, desired: Amounts) -> Iterator[str]:
    """A lower memory limit could kill the running server, whose shared memory was sized for the old one."""
    present, status = amounts_of(container.resources), pod.container(container.name)
    for half, name in sorted(present.keys() - desired.keys()):
        yield f"{half}.{name} of container {container.name} is removed"
    applied = amounts_of(status.resources) if status is not None and status.resources is not None else present
    limit = ("limits", "memory")
    if limit in desired and (limit not in applied or _units(limit, desired[limit]) < _units(limit, applied[limit])):
        yield f"the memory limit of container {container.name} is lowered"


def _quality(containers: Collection[Amounts]) -> str:
    """Return the pod's quality of service class. An amount of zero counts as absent."""
    values = [{key: parse(text) for key, text in amounts.items() if parse(text)} for amounts in containers]
    if not any(values):
        return "BestEffort"
    is_guaranteed = all(
        ("limits", name) in one and one["limits", name] == one.get(("requests", name))
        for one in values
        for name in RESIZABLE
    )
    return "Guaranteed" if is_guaranteed else "Burstable"
