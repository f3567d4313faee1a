"""Fields of pooler pods that earlier releases and the Zalando operator did not set.

Invariant: updating the operator replaces no pooler pod. So a Deployment without these fields gets them with the next
other change of its pod template.
"""

from __future__ import annotations

from pgherd.facts.view import fields
from pgherd.facts.workloads import Deployment
from pgherd.plan.steps import Manifest

MARK = "automountServiceAccountToken"
"""Every template that has the additions has this field."""
ADDITIONS = (MARK, "priorityClassName")


def lacks_additions(current: Deployment) -> bool:
    return MARK not in (fields(current.spec.template).get("spec") or {})


def without_additions(manifest: Manifest) -> Manifest:
    template = manifest["spec"]["template"]
    pod = {key: value for key, value in template["spec"].items() if key not in ADDITIONS}
    return {**manifest, "spec": {**manifest["spec"], "template": {**template, "spec": pod}}}
