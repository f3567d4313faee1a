"""Computes the digest of a pod template, which covers every field that only a new pod can apply.

Invariant: two templates have the same digest exactly if changing one to the other needs no new pod. The digest omits:

* annotations, which are patched onto running pods (spec lifecycle 3.1);
* images, which are compared per pod because lazy upgrades exempt them (spec lifecycle 3.10);
* the value of ``PGVERSION``, which only affects a pod without data;
* ``bootstrap.dcs`` in ``SPILO_CONFIGURATION``, which Patroni applies to a running cluster (spec lifecycle 3.1);
* the source of a standby cluster, which Patroni also applies;
* the order of variables and mounts, and the notation of quantities.

The digest is an annotation in the template. Each pod therefore identifies its own template, and no revision history is
needed.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from hashlib import blake2b
from typing import Any

from pgherd.api.quantity import parse
from pgherd.facts.instances import is_flagged
from pgherd.facts.objects.requested_images import images_record
from pgherd.facts.objects.view import fields
from pgherd.facts.objects.workloads import Deployment, StatefulSet
from pgherd.plan.comparison.template_changes import template_changes
from pgherd.plan.steps import Manifest
from pgjobs.keys import MADE_FOR, REQUESTED_IMAGES, ROLLING_UPDATE_FLAG, TEMPLATE_CHANGE, TEMPLATE_DIGEST

_CONFIGURATION, _VERSION = "SPILO_CONFIGURATION", "PGVERSION"
_SOURCE = frozenset({"STANDBY_HOST", "STANDBY_PORT", "STANDBY_PRIMARY_SLOT_NAME"})


def template_digest(template: Manifest) -> str:
    """Digest of a pod template: 32 hexadecimal digits."""
    spec = dict(template["spec"])
    for kind in ("containers", "initContainers"):
        spec[kind] = [_container(container) for container in spec.get(kind, [])]
    relevant = {"labels": template["metadata"].get("labels", {}), "spec": spec}
    return blake2b(json.dumps(relevant, sort_keys=True).encode(), digest_size=16).hexdigest()


def with_digest(statefulset: Manifest) -> Manifest:
    """Return the StatefulSet with the digest and the requested images as annotations of its pod template."""
    digest, requested = template_digest(statefulset["spec"]["template"]), images_record(images(statefulset))
    return _with_records(statefulset, {TEMPLATE_DIGEST: digest, REQUESTED_IMAGES: requested})


def with_made_for(current: StatefulSet | None, statefulset: Manifest, uid: str) -> Manifest:
    """Name the resource in the pod template. An update of the operator alone does not rewrite a template for this."""
    if current is not None and not made_for(current) and not is_new_template(current, statefulset):
        return statefulset
    return _with_records(statefulset, {MADE_FOR: uid})


def made_for(current: StatefulSet) -> str:
    """Return the UID of the resource that new pods are made for; empty if the template names none."""
    return str(_annotations(current).get(MADE_FOR, ""))


def _annotations(workload: StatefulSet | Deployment) -> Manifest:
    return (fields(workload.spec.template).get("metadata") or {}).get("annotations") or {}


def _with_records(statefulset: Manifest, records: Mapping[str, str]) -> Manifest:
    template = statefulset["spec"]["template"]
    metadata = template["metadata"]
    annotations = {**metadata.get("annotations", {}), **records}
    marked = {**template, "metadata": {**metadata, "annotations": annotations}}
    return {**statefulset, "spec": {**statefulset["spec"], "template": marked}}


def with_change(current: StatefulSet, statefulset: Manifest, *, lazy: bool) -> Manifest:
    """Annotate the desired StatefulSet with the latest change to its template.

    Later passes give this as the reason for recreating a pod. ``lazy`` is the option ``enable_lazy_spilo_upgrade``.
    """
    template = current.requested_template
    if template_of({"spec": {"template": template}}) == template_of(statefulset):
        change = current.metadata.annotations.get(TEMPLATE_CHANGE, "")
    else:
        change = ", ".join(template_changes(template, statefulset["spec"]["template"], lazy=lazy))
    if not change:
        return statefulset
    metadata = statefulset["metadata"]
    return {
        **statefulset,
        "metadata": {**metadata, "annotations": {**metadata.get("annotations", {}), TEMPLATE_CHANGE: change}},
    }


def is_written(current: StatefulSet, statefulset: Manifest) -> bool:
    """True if the desired template is stored and the StatefulSet controller has observed it.

    A pod deleted earlier may come back with the old template, or not at all while the StatefulSet is being replaced.
    """
    if current.metadata.deleting or current.status.observed_generation < current.metadata.generation:
        return False
    return not is_new_template(current, statefulset)


def is_new_template(current: StatefulSet, statefulset: Manifest) -> bool:
    """True if the desired and the stored template differ in digest or images. Injected containers do not count."""
    stored = {"spec": {"template": current.requested_template}}
    if template_of(stored) != template_of(statefulset):
        return True
    return not images(statefulset).items() <= images(stored).items()


def flag_in_template(kind: str, workload: StatefulSet | Deployment) -> str:
    """Return an explanation if each new pod gets the rolling update flag; otherwise empty."""
    if not is_flagged(_annotations(workload)):
        return ""
    fix = f"remove the annotation {ROLLING_UPDATE_FLAG} from the pod template of {kind}/{workload.metadata.name}"
    return f"a new pod would have the flag too; {fix}"


def template_of(statefulset: Manifest) -> str:
    """The digest that the template of a StatefulSet carries; empty for one that another operator wrote."""
    metadata = statefulset["spec"]["template"].get("metadata") or {}
    return str((metadata.get("annotations") or {}).get(TEMPLATE_DIGEST, ""))


def images(statefulset: Manifest) -> dict[str, str]:
    """Container name → image of all containers of the template."""
    spec = statefulset["spec"]["template"]["spec"]
    containers = [*spec.get("containers", []), *spec.get("initContainers", [])]
    return {container["name"]: container["image"] for container in containers}


def _container(container: Mapping[str, Any]) -> Manifest:
    relevant = {key: value for key, value in container.items() if key != "image"}
    if "env" in container:
        variables = [_variable(entry) for entry in container["env"] if entry["name"] not in _SOURCE]
        relevant["env"] = sorted(variables, key=lambda entry: str(entry["name"]))
    if "volumeMounts" in container:
        relevant["volumeMounts"] = sorted(container["volumeMounts"], key=lambda mount: str(mount["mountPath"]))
    if "resources" in container:
        relevant["resources"] = {
            kind: {name: str(parse(str(amount))) for name, amount in amounts.items()}
            if isinstance(amounts, Mapping)
            else amounts
            for kind, amounts in container["resources"].items()
        }
    return relevant


def _variable(entry: Mapping[str, Any]) -> Manifest:
    if entry["name"] == _VERSION:
        return {"name": _VERSION}
    if entry["name"] != _CONFIGURATION or "value" not in entry:
        return dict(entry)
    try:
        configuration = json.loads(entry["value"])
        bootstrap = {key: value for key, value in configuration.get("bootstrap", {}).items() if key != "dcs"}
    except (ValueError, AttributeError):
        return dict(entry)
    return {"name": entry["name"], "value": {**configuration, "bootstrap": bootstrap}}
