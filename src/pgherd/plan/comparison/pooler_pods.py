"""Whether writing a pooler's Deployment costs its clients their connections: Kubernetes replaces pods whose template
changed, and ends those that are too many.

What the API server fills in does not count. In doubt the answer is yes: who was told of a cut that did not come loses
nothing.
"""

from __future__ import annotations

from typing import Any

from pgherd.facts.view import fields
from pgherd.facts.workloads import Deployment
from pgherd.plan.comparison.zalando_template import Fields, amounts, roll_reasons
from pgherd.plan.steps import Manifest


def replaces_pods(current: Deployment, manifest: Manifest) -> bool:
    """``manifest`` is the Deployment as it will be written over ``current``."""
    return manifest["spec"]["replicas"] < current.spec.replicas or changes_template(current, manifest)


def changes_template(current: Deployment, manifest: Manifest) -> bool:
    """True if the pod template of ``manifest`` differs from the present one."""
    present, desired = fields(current.spec.template), manifest["spec"]["template"]
    return _rest(present) != _rest(desired) or bool(roll_reasons(present, desired, lazy=False))


def _rest(template: Fields) -> Any:
    """What a database pod takes over without being replaced, or what :func:`roll_reasons` leaves out."""
    spec = template.get("spec") or {}
    resources = [container.get("resources") or {} for container in spec.get("containers") or ()]
    return (
        (template.get("metadata") or {}).get("annotations") or {},
        [volume["name"] for volume in spec.get("volumes") or ()],
        [{kind: amounts(quantities) for kind, quantities in of_one.items()} for of_one in resources],
    )
