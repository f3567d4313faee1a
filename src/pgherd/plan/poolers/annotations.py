"""Annotations of pooler pods: patched onto running pods, as for database pods.

Invariant: no pooler pod is replaced for an annotation. A Deployment replaces all its pods when its pod template
changes, so the template keeps the annotations that it has until something else in it changes. Pods that start from it
meanwhile are patched, too.

The Deployment records the keys that pgherd set on its pods (:data:`~pgjobs.keys.POOLER_POD_ANNOTATIONS`). These are
removed when they are no longer desired. Annotations from other sources are kept.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from pgherd.desired.poolers.deployment import READ_AT_START, desired_pooler_deployment
from pgherd.desired.poolers.settings import poolers, runs_beside_postgresql, unknown_users
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.view import fields
from pgherd.facts.objects.workloads import Deployment
from pgherd.facts.poolers import LABEL
from pgherd.plan.annotate import annotate
from pgherd.plan.cluster import Cluster
from pgherd.plan.poolers.pods import changes_template
from pgherd.plan.steps import Manifest, Step
from pgjobs.keys import POOLER_POD_ANNOTATIONS


def plan_pooler_annotations(cluster: Cluster) -> Iterator[Step]:
    """Patch the pods whose annotations differ from the desired ones."""
    if runs_beside_postgresql(cluster.context) or unknown_users(cluster.context):
        return
    for role in poolers(cluster.context):
        manifest = desired_pooler_deployment(cluster.context, role)
        current = cluster.live(manifest)
        if not isinstance(current, Deployment):
            continue
        desired = _desired(manifest)
        previous = _recorded(current) - desired.keys()
        for pod in _pods(cluster, current.metadata.name):
            present = pod.metadata.annotations
            changes: dict[str, str | None] = {key: text for key, text in desired.items() if present.get(key) != text}
            changes |= dict.fromkeys(sorted(previous & present.keys()))
            if changes:
                what = f"set annotations {', '.join(sorted(changes))}"
                yield annotate(pod, changes, "the annotations of pods changed", what)


def with_present_annotations(cluster: Cluster, manifest: Manifest) -> Manifest:
    """Return the Deployment as it is to be written: with its record, and no new pod template for annotations alone."""
    current, target = cluster.live(manifest), _desired(manifest)
    if not isinstance(current, Deployment):
        return _recording(manifest, set(target))
    template = fields(current.spec.template)
    present = (template.get("metadata") or {}).get("annotations") or {}
    carried = {*present, *(key for pod in _pods(cluster, current.metadata.name) for key in pod.metadata.annotations)}
    manifest = _recording(manifest, target.keys() | (_recorded(current) & carried))
    desired = manifest["spec"]["template"]["metadata"].get("annotations") or {}
    if not has_same_logins(present, desired):
        return manifest
    kept = _with_template_annotations(manifest, present)
    return manifest if changes_template(current, kept) else kept


def has_same_logins(present: Mapping[str, str], desired: Mapping[str, str]) -> bool:
    """True if a pod or template with the annotations ``present`` has the logins of one with ``desired``."""
    return all(present.get(key) == desired.get(key) for key in READ_AT_START)


def _desired(manifest: Manifest) -> Mapping[str, str]:
    annotations: Mapping[str, str] = manifest["spec"]["template"]["metadata"].get("annotations") or {}
    return {key: text for key, text in annotations.items() if key not in READ_AT_START}


def _recorded(deployment: Deployment) -> set[str]:
    return set(deployment.metadata.annotations.get(POOLER_POD_ANNOTATIONS, "").split())


def _pods(cluster: Cluster, pooler: str) -> Iterator[Pod]:
    for pod in cluster.observed.children.get("Pod", {}).values():
        if isinstance(pod, Pod) and pod.metadata.labels.get(LABEL) == pooler and not pod.metadata.deleting:
            yield pod


def _recording(manifest: Manifest, keys: set[str]) -> Manifest:
    if not keys:
        return manifest
    metadata = manifest["metadata"]
    annotations = {**metadata.get("annotations", {}), POOLER_POD_ANNOTATIONS: " ".join(sorted(keys))}
    return {**manifest, "metadata": {**metadata, "annotations": annotations}}


def _with_template_annotations(manifest: Manifest, annotations: Mapping[str, str]) -> Manifest:
    template = manifest["spec"]["template"]
    metadata = {key: value for key, value in template["metadata"].items() if key != "annotations"}
    if annotations:
        metadata["annotations"] = dict(annotations)
    return {**manifest, "spec": {**manifest["spec"], "template": {**template, "metadata": metadata}}}
