"""Decides whether an update of a pooler's Deployment disconnects clients, by replacing pods or scaling down.

Defaults added by the API server are ignored. If in doubt, the answer is yes, because a needless warning is harmless.

Admission webhooks may change the stored template, so the Deployment has a digest of the requested one.
"""

from __future__ import annotations

from typing import Any

from pgherd.facts.objects.fingerprint import intent
from pgherd.facts.objects.view import fields
from pgherd.facts.objects.workloads import Deployment
from pgherd.plan.comparison.zalando_template import Fields, amounts, roll_reasons, unordered
from pgherd.plan.steps import Manifest
from pgjobs.keys import TEMPLATE_DIGEST


def replaces_pods(current: Deployment, manifest: Manifest) -> bool:
    """True if writing ``manifest`` over ``current`` stops any pod."""
    return manifest["spec"]["replicas"] < current.spec.replicas or changes_template(current, manifest)


def changes_template(current: Deployment, manifest: Manifest) -> bool:
    """True if the pod template of ``manifest`` differs from the present one."""
    present, desired = fields(current.spec.template), manifest["spec"]["template"]
    if _annotations(present) != _annotations(desired):
        return True
    is_edited = set(current.metadata.updated_by) - {"kube-controller-manager"}
    if not is_edited and current.metadata.annotations.get(TEMPLATE_DIGEST) == _digest(desired):
        return False
    return _rest(present) != _rest(desired) or bool(roll_reasons(present, desired, lazy=False))


def with_template_digest(manifest: Manifest) -> Manifest:
    metadata = manifest["metadata"]
    annotations = {**metadata.get("annotations", {}), TEMPLATE_DIGEST: _digest(manifest["spec"]["template"])}
    return {**manifest, "metadata": {**metadata, "annotations": annotations}}


def _digest(template: Fields) -> str:
    return intent({"labels": template["metadata"].get("labels"), "spec": template["spec"]})


def _annotations(template: Fields) -> Fields:
    return (template.get("metadata") or {}).get("annotations") or {}


def _rest(template: Fields) -> Any:
    """Return the fields that :func:`roll_reasons` ignores but for which a Deployment replaces its pods."""
    spec = template.get("spec") or {}
    resources = [container.get("resources") or {} for container in spec.get("containers") or ()]
    return (
        spec.get("automountServiceAccountToken"),
        unordered(spec.get("tolerations")),
        [volume["name"] for volume in spec.get("volumes") or ()],
        [{kind: amounts(quantities) for kind, quantities in of_one.items()} for of_one in resources],
    )
