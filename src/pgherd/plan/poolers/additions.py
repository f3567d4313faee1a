"""Fields of pooler pods that earlier releases and the Zalando operator did not set.

Invariant: updating the operator replaces no pooler pod. So a Deployment without these fields gets them with the next
other change of its pod template.
"""

from __future__ import annotations

from pgherd.desired.poolers.auth_type import AUTH_TYPE
from pgherd.facts.objects.view import fields
from pgherd.facts.objects.workloads import Deployment
from pgherd.plan.steps import Manifest

MARK = "automountServiceAccountToken"
"""Every template that has the additions has this field."""
ADDITIONS = (MARK, "priorityClassName")


def earlier_forms(current: Deployment, manifest: Manifest, *, needs_additions: bool) -> list[Manifest]:
    """Return the Deployment as earlier releases wrote it, if that differs from ``manifest``."""
    forms = [without_additions(manifest)] if lacks_additions(current) and not needs_additions else []
    return [*forms, *(earlier for form in (*forms, manifest) if (earlier := _without_auth_type(form)) != form)]


def lacks_additions(current: Deployment) -> bool:
    return MARK not in (fields(current.spec.template).get("spec") or {})


def without_additions(manifest: Manifest) -> Manifest:
    template = manifest["spec"]["template"]
    pod = {key: value for key, value in template["spec"].items() if key not in ADDITIONS}
    return {**manifest, "spec": {**manifest["spec"], "template": {**template, "spec": pod}}}


def _without_auth_type(manifest: Manifest) -> Manifest:
    template = manifest["spec"]["template"]
    (container,) = template["spec"]["containers"]
    container = {**container, "env": [entry for entry in container["env"] if entry["name"] != AUTH_TYPE]}
    pod = {**template["spec"], "containers": [container]}
    return {**manifest, "spec": {**manifest["spec"], "template": {**template, "spec": pod}}}
