"""Decides which fields of the Zalando operator an adoption removes.

pgherd takes over that operator's fields, and its next apply removes those that the manifest lacks
(:mod:`pgherd.kube.adoption`). A Service keeps its labels and annotations, because load balancers and monitoring read
them. They lose their owner, so the user can remove them.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import Any

from pgherd.facts.objects.fingerprint import field_set, stamped

FieldSet = Mapping[str, Any]
"""Fields in the notation of ``fieldsV1``."""

ZALANDO_OWNERS = ("postgresql", "StatefulSet")
"""The kinds in that operator's owner references. Up to 1.12, the StatefulSet owns the pooler."""

_FILLED_IN = frozenset(
    """
    allocateLoadBalancerNodePorts apiVersion creationTimestamp defaultMode divisor dnsPolicy expirationSeconds
    failureThreshold imagePullPolicy internalTrafficPolicy ipFamilies ipFamilyPolicy metadata periodSeconds protocol
    resources restartPolicy revisionHistoryLimit schedulerName scheme securityContext serviceAccount sessionAffinity
    successThreshold suspend terminationMessagePath terminationMessagePolicy timeoutSeconds type value
    """.split()  # noqa: SIM905
)
"""Defaults and empty values. The creator of an object owns them, but the API server fills them in again."""


def transferred(fields: FieldSet, manifest: Mapping[str, Any]) -> dict[str, Any]:
    """Return the part of another manager's ``fields`` that becomes ours."""
    if manifest["kind"] != "Service" or "f:metadata" not in fields:
        return dict(fields)
    desired = field_set(stamped(manifest))["f:metadata"]
    metadata = dict(fields["f:metadata"])
    for section in ("f:annotations", "f:labels"):
        if ours := metadata.pop(section, {}).keys() & desired.get(section, {}).keys():
            metadata[section] = {key: {} for key in sorted(ours)}
    return {key: below for key, below in {**fields, "f:metadata": metadata}.items() if below}


def removed_fields(zalando_fields: bytes, manifest: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the paths that the first apply removes. ``zalando_fields`` is that of the object's metadata."""
    described = {key: value for key, value in manifest.items() if key in ("apiVersion", "kind", "metadata", "spec")}
    desired = field_set(described)
    owned = (transferred(entry, manifest) for entry in json.loads(zalando_fields or "[]"))
    parts = ({key: below for key, below in entry.items() if key[2:] in described} for entry in owned)
    return tuple(dict.fromkeys(path.lstrip(".") for part in parts for path in _missing(part, desired, "")))


def _missing(owned: FieldSet, desired: FieldSet, at: str) -> Iterator[str]:
    for element, below in owned.items():
        is_map = element in ("f:metadata", "f:annotations", "f:labels")
        if element in desired or is_map:
            yield from _missing(below, desired.get(element, {}), at + _step(element, at))
        elif element != "." and (_is_key(at) or _has_content(element, below)):
            yield at + _step(element, at)


def _has_content(element: str, below: FieldSet) -> bool:
    if element[0] != "f" or not below.keys() - {"."}:
        return element[2:] not in _FILLED_IN
    return any(_has_content(*child) for child in below.items() if child[0] != ".")


def _is_key(at: str) -> bool:
    return at.endswith((".annotations", ".labels"))


def _step(element: str, at: str) -> str:
    if element[0] == "k":
        return f"[{next(iter(json.loads(element[2:]).values()))}]"
    return f"[{element[2:]}]" if _is_key(at) or element[0] == "v" else f".{element[2:]}"
