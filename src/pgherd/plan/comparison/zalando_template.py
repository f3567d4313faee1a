"""Decides at takeover whether the Zalando operator's pods can keep running (spec objects 0.2, 14.1, 14.2).

Invariant: a pod is recreated exactly if the Zalando operator would recreate it. That is why the fields are listed
explicitly. Any other difference is written without a restart. After the takeover, the planner compares digests.

The comparison ignores values that the API server adds or omits (a false ``readOnly``, zeros in a probe), the order of
unordered lists, the notation of quantities and ``bootstrap.dcs``. Reasons name fields, never values, because
environment variables may hold credentials.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from pgherd.api.quantity import parse

Fields = Mapping[str, Any]

_CONFIGURATION = "SPILO_CONFIGURATION"
_PROBE_DEFAULTS = {"timeoutSeconds": 1, "periodSeconds": 10, "successThreshold": 1, "failureThreshold": 3}


def roll_reasons(current: Fields, desired: Fields, *, lazy: bool) -> tuple[str, ...]:
    """Return why pods of the ``current`` template must be recreated; empty if they can keep running.

    Both are pod templates; ``lazy`` is the option ``enable_lazy_spilo_upgrade``: then images do not count.
    """
    return tuple(dict.fromkeys(_reasons(current, desired, lazy=lazy)))


def _reasons(current: Fields, desired: Fields, *, lazy: bool) -> Iterator[str]:
    if _labels(current) != _labels(desired):
        yield "labels of the pod template"
    current_spec, desired_spec = current.get("spec") or {}, desired["spec"]
    for name in ("serviceAccountName", "terminationGracePeriodSeconds", "priorityClassName", "securityContext"):
        if cleaned(current_spec.get(name)) != cleaned(desired_spec.get(name)):
            yield name
    for name in ("affinity", "topologySpreadConstraints"):
        if unordered(current_spec.get(name)) != unordered(desired_spec.get(name)):
            yield name
    if len(current_spec.get("tolerations") or ()) != len(desired_spec.get("tolerations") or ()):
        yield "number of tolerations"
    for kind, title in (("containers", "containers"), ("initContainers", "init containers")):
        pairs: tuple[Sequence[Fields], Sequence[Fields]] = (current_spec.get(kind) or (), desired_spec.get(kind) or ())
        if len(pairs[0]) != len(pairs[1]):
            yield f"number of {title}"
            continue
        for left, right in zip(*pairs, strict=True):
            yield from (f"container {right['name']}: {what}" for what in container_differences(left, right, lazy=lazy))


def _labels(template: Fields) -> Fields:
    return (template.get("metadata") or {}).get("labels") or {}


def container_differences(current: Fields, desired: Fields, *, lazy: bool) -> Iterator[str]:
    """Yield the relevant fields in which two containers differ (spec objects 14.2)."""
    if current.get("name") != desired.get("name"):
        yield "name"
    if not lazy and current.get("image") != desired.get("image"):
        yield "image"
    for name, changed in _CHECKS.items():
        if changed(current.get(name), desired.get(name)):
            yield name
    yield from _environment(current.get("env") or (), desired.get("env") or ())


def _environment(current: Sequence[Fields], desired: Sequence[Fields]) -> Iterator[str]:
    """Yield changed variables. For a duplicate name the last entry wins, as in the container (spec objects Q14)."""
    current_variables, desired_variables = (
        {entry["name"]: entry for entry in entries} for entries in (current, desired)
    )
    for name in sorted(current_variables.keys() | desired_variables.keys()):
        if (
            name not in current_variables
            or name not in desired_variables
            or _value(current_variables[name]) != _value(desired_variables[name])
        ):
            yield f"env {name}{_differing_sections(current_variables.get(name), desired_variables.get(name))}"


def _differing_sections(current: Fields | None, desired: Fields | None) -> str:
    """Name the sections in which two ``SPILO_CONFIGURATION`` differ, because no plan shows that variable's value."""
    if current is None or desired is None or desired["name"] != _CONFIGURATION:
        return ""
    old, new = (_by_section(_value(entry)) for entry in (current, desired))
    differing = sorted(path for path in old.keys() | new.keys() if old.get(path) != new.get(path))
    return f" ({' and '.join(differing)})" if differing else ""


def _by_section(configuration: Any) -> Fields:
    parts = configuration.items() if isinstance(configuration, Mapping) else ()
    return {f"{name}.{key}": value for name, part in parts if isinstance(part, Mapping) for key, value in part.items()}


def _value(entry: Fields) -> Any:
    text = entry.get("value") or ""
    if entry["name"] == _CONFIGURATION:
        return without_dcs(text)
    if text:
        return text
    source = cleaned(entry.get("valueFrom")) or {}
    if "fieldRef" in source:
        source = {**source, "fieldRef": {"apiVersion": "v1", **source["fieldRef"]}}
    if "resourceFieldRef" in source:
        reference = source["resourceFieldRef"]
        source = {**source, "resourceFieldRef": {**reference, "divisor": parse(str(reference.get("divisor", "0")))}}
    return source


def without_dcs(text: str) -> Any:
    """Parse ``SPILO_CONFIGURATION`` and omit ``bootstrap.dcs``. Invalid text is returned unchanged."""
    try:
        configuration = json.loads(text)
        bootstrap = {key: value for key, value in configuration.get("bootstrap", {}).items() if key != "dcs"}
    except (ValueError, AttributeError):
        return text
    return cleaned({**configuration, "bootstrap": bootstrap})


def _ports(current: Any, desired: Any) -> bool:
    return sorted(map(_port, current or ())) != sorted(map(_port, desired or ()))


def _port(port: Fields) -> tuple[int, str, int, str, str]:
    host = (port.get("hostPort") or 0, port.get("hostIP") or "")
    return port["containerPort"], port.get("name") or "", *host, port.get("protocol") or "TCP"


def _resources(current: Any, desired: Any) -> bool:
    """True if the resources differ. As in the Zalando operator, limits are ignored if there are no requests."""
    current_resources, desired_resources = current or {}, desired or {}
    if not current_resources.get("requests") or not desired_resources.get("requests"):
        return bool(current_resources.get("requests")) != bool(desired_resources.get("requests"))
    return any(
        amounts(current_resources.get(kind)) != amounts(desired_resources.get(kind)) for kind in ("requests", "limits")
    )


def amounts(quantities: Any) -> Fields:
    """Parse quantities into numbers."""
    return {name: parse(str(amount)) for name, amount in (quantities or {}).items()}


def _mounts(current: Any, desired: Any) -> bool:
    current_mounts, desired_mounts = (
        [{key: value for key, value in mount.items() if value is not False} for mount in mounts or ()]
        for mounts in (current, desired)
    )
    return bool(unordered(current_mounts) != unordered(desired_mounts))


def _probe(current: Any, desired: Any) -> bool:
    return bool(_complete_probe(current) != _complete_probe(desired))


def _complete_probe(probe: Any) -> Any:
    complete = cleaned(probe)
    if not complete:
        return complete
    complete = {**_PROBE_DEFAULTS, **{key: value for key, value in complete.items() if value != 0}}
    if "httpGet" in complete:
        complete["httpGet"] = {"scheme": "HTTP", **complete["httpGet"]}
    if "grpc" in complete:
        complete["grpc"] = {"service": "", **complete["grpc"]}
    return complete


def _exact(current: Any, desired: Any) -> bool:
    return bool(cleaned(current) != cleaned(desired))


_CHECKS: Mapping[str, Callable[[Any, Any], bool]] = {
    "envFrom": _exact,
    "resources": _resources,
    "ports": _ports,
    "volumeMounts": _mounts,
    "securityContext": _exact,
    "readinessProbe": _probe,
    "livenessProbe": _probe,
}


def cleaned(value: Any) -> Any:
    """Recursively drop empty values (None, ``[]``, ``{}`` and ``""``). Return None if nothing is left."""
    if isinstance(value, Mapping):
        kept_members = {key: kept for key, member in value.items() if (kept := cleaned(member)) is not None}
        return kept_members or None
    if isinstance(value, list | tuple):
        return [cleaned(item) for item in value] or None
    return None if value == "" else value


def unordered(value: Any) -> Any:
    """Drop empty values like :func:`cleaned`, and sort all lists."""
    if isinstance(value, Mapping):
        kept_members = {key: kept for key, member in value.items() if (kept := unordered(member)) is not None}
        return kept_members or None
    if isinstance(value, list | tuple):
        items = [unordered(item) for item in value]
        return sorted(items, key=lambda item: json.dumps(item, sort_keys=True)) or None
    return None if value == "" else value
