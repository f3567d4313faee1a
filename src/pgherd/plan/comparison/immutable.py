"""Compares the immutable fields of a StatefulSet."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from pgherd.api.quantity import parse
from pgherd.facts.objects.workloads import StatefulSet
from pgherd.plan.comparison.zalando_template import unordered
from pgherd.plan.steps import Manifest


def immutable_difference(current: StatefulSet, manifest: Manifest) -> str:
    """Name of the first field that differs and cannot be changed in place; empty when there is none."""
    spec = manifest["spec"]
    pairs: Mapping[str, tuple[object, object]] = {
        "spec.selector": (current.spec.selector.match_labels, spec["selector"]["matchLabels"]),
        "spec.serviceName": (current.spec.service_name, spec["serviceName"]),
        "spec.podManagementPolicy": (current.spec.pod_management_policy, spec["podManagementPolicy"]),
        "spec.volumeClaimTemplates": (
            [_claim(template) for template in msgspec.json.decode(current.spec.volume_claim_templates)],
            [_claim(template) for template in spec["volumeClaimTemplates"]],
        ),
    }
    return next((field for field, (is_, desired) in pairs.items() if is_ != desired), "")


def _claim(template: Mapping[str, Any]) -> Mapping[str, Any]:
    """Normalize a claim template: omit server defaults and parse the size (spec objects Q24)."""
    metadata, spec = template["metadata"], template["spec"]
    return {
        "name": metadata["name"],
        "annotations": metadata.get("annotations") or {},
        "storage": parse(spec["resources"]["requests"]["storage"]),
        "class": spec.get("storageClassName") or "",
        "modes": spec.get("accessModes") or [],
        "selector": unordered(spec.get("selector")),
    }


def with_live_claim_labels(current: StatefulSet, manifest: Manifest) -> Manifest:
    """Return the manifest with the live labels of its claim templates, which are immutable and have no effect.

    Otherwise a new team would replace the StatefulSet. The Zalando operator also ignores them (spec objects 14.1).
    """
    spec = manifest["spec"]
    present = msgspec.json.decode(current.spec.volume_claim_templates)
    desired = spec["volumeClaimTemplates"]
    if [_claim(template) for template in present] != [_claim(template) for template in desired]:
        return manifest
    kept = [_with_labels(*pair) for pair in zip(desired, present, strict=True)]
    return {**manifest, "spec": {**spec, "volumeClaimTemplates": kept}}


def _with_labels(desired: Mapping[str, Any], present: Mapping[str, Any]) -> Manifest:
    metadata = {key: value for key, value in desired["metadata"].items() if key != "labels"}
    labels = present["metadata"].get("labels")
    return {**desired, "metadata": {**metadata, "labels": labels} if labels else metadata}
