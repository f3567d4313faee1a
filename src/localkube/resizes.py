"""The subresource ``pods/resize``: which fields it changes, and which changes Kubernetes 1.34 refuses."""

from __future__ import annotations

from collections.abc import Iterator

from localkube.api import Object
from localkube.validation import Cause

HALVES = ("requests", "limits")
RESIZABLE = ("cpu", "memory")


def carry(old: Object, new: Object) -> Object:
    """Return the old pod with the new resources of its containers."""
    resources = {one.get("name"): one.get("resources") or {} for one in (new.get("spec") or {}).get("containers") or ()}
    containers = [
        {**one, "resources": resources[one["name"]]} if one["name"] in resources else one
        for one in old["spec"]["containers"]
    ]
    return {**old, "spec": {**old["spec"], "containers": containers}}


def check(old: Object, new: Object) -> Iterator[Cause]:
    """Yield the reasons why the resize is invalid."""
    if _quality(old) != _quality(new):
        yield Cause("spec", "Invalid value: Pod QOS Class may not change as a result of resizing")
    for index, pair in enumerate(zip(old["spec"]["containers"], new["spec"]["containers"], strict=True)):
        for half in HALVES:
            before, after = (_half(container, half) for container in pair)
            if before.keys() - after.keys():
                field = f"spec.containers[{index}].resources.{half}"
                yield Cause(field, f"Forbidden: resource {half} cannot be removed")
            if any(before.get(name) != after[name] for name in after if name not in RESIZABLE):
                yield Cause("spec", "Forbidden: only cpu and memory resources are mutable")


def _half(container: Object, half: str) -> Object:
    return (container.get("resources") or {}).get(half) or {}


def _quality(pod: Object) -> str:
    containers = [*pod["spec"]["containers"], *(pod["spec"].get("initContainers") or ())]
    pairs = [
        (_half(one, "requests").get(name), _half(one, "limits").get(name)) for one in containers for name in RESIZABLE
    ]
    if not any(request or limit for request, limit in pairs):
        return "BestEffort"
    return "Guaranteed" if all(limit and request in (None, limit) for request, limit in pairs) else "Burstable"
