"""Compares the Zalando operator's child objects with the desired ones, once, at takeover.

Annotations from other sources are ignored (spec objects Q8). Labels count only where the Zalando operator compares
them. Results name fields, never values. The rules depend on the kind (spec objects 5.5, 7, 8.3, 9.6, 10, 13, 14.1;
spec lifecycle 2.5).
"""

from __future__ import annotations

import base64
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from pgherd.desired.annotations import NO_CONSOLIDATION
from pgherd.facts.objects.adopted_fields import ZALANDO_OWNERS, removed_fields
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.objects.event_streams import FabricEventStream
from pgherd.facts.objects.services import Service
from pgherd.facts.objects.view import View, fields
from pgherd.facts.objects.workloads import CronJob, Deployment, PodDisruptionBudget, StatefulSet
from pgherd.facts.secret import Secret
from pgherd.plan.comparison.zalando_template import Fields, amounts, cleaned, container_differences, unordered
from pgherd.plan.steps import Manifest
from pgjobs.keys import PREFIX

_SCHEDULER = "default-scheduler"
_LATER_BACKUP_VARIABLES = (
    "LOGICAL_BACKUP_S3_BUCKET_PREFIX",
    "LOGICAL_BACKUP_S3_RETENTION_TIME",
    "KUBERNETES_ROLE_LABEL",
)
"""Some releases of 1.x do not set these, or only for S3."""


def child_differences(current: View, manifest: Manifest) -> tuple[str, ...]:
    """Return the relevant fields that differ; empty if the object can be adopted unchanged.

    In a StatefulSet's pod template, only annotations and the number of volumes are compared here. For the rest, see
    :mod:`pgherd.plan.comparison.zalando_template`.
    """
    differences = [] if keeps_its_spec(current) else [*_metadata(current, manifest["metadata"])]
    compare = _BY_KIND.get(type(current))
    if compare is not None and any(key in manifest for key in ("spec", "data")):
        differences += compare(current, manifest)
    return tuple(differences)


def keeps_its_spec(current: View) -> bool:
    """True if the object is adopted by writing only its metadata.

    A Deployment would replace its pods. The image in a CronJob of 1.x may need variables that later releases omit.
    """
    return isinstance(current, Deployment) or (isinstance(current, CronJob) and _is_of_version_1(current))


def lost_fields(current: View, manifest: Manifest) -> tuple[str, ...]:
    """Return the paths of the fields that the first apply of ``manifest`` removes."""
    paths = removed_fields(current.metadata.zalando_fields, manifest)
    if isinstance(current, StatefulSet) and "schedulerName" not in manifest["spec"]["template"]["spec"]:
        scheduler = (fields(current.spec.template).get("spec") or {}).get("schedulerName", _SCHEDULER)
        return paths if scheduler == _SCHEDULER else (*paths, "spec.template.spec.schedulerName")
    return paths


def stale_owners(current: View, manifest: Manifest) -> tuple[str, ...]:
    """Return the owner references that an object loses if it keeps its spec."""
    desired = {owner["uid"] for owner in manifest["metadata"].get("ownerReferences", ())}
    stale = (one for one in current.metadata.owner_references if one.kind in ZALANDO_OWNERS and one.uid not in desired)
    return tuple(f"metadata.ownerReferences[{owner.kind}]" for owner in stale)


def _metadata(current: View, metadata: Mapping[str, Any]) -> Iterator[str]:
    if {owner.uid for owner in current.metadata.owner_references} != {
        owner.get("uid") for owner in metadata.get("ownerReferences", ())
    }:
        yield "metadata.ownerReferences"
    yield from _annotations("metadata.annotations", current.metadata.annotations, metadata)


def _annotations(path: str, current: Mapping[str, str] | None, metadata: Mapping[str, Any]) -> Iterator[str]:
    for key, value in sorted((metadata.get("annotations") or {}).items()):
        if (current or {}).get(key) != value and not key.startswith(PREFIX):
            yield f"{path}[{key}]"


def _statefulset(current: StatefulSet, manifest: Manifest) -> Iterator[str]:
    spec, template = manifest["spec"], fields(current.spec.template)
    if current.spec.replicas != spec["replicas"]:
        yield "spec.replicas"
    retained = {"whenDeleted": "Retain", "whenScaled": "Retain"}
    retention = {**retained, **fields(current.spec.persistent_volume_claim_retention_policy)}
    if retention != spec["persistentVolumeClaimRetentionPolicy"]:
        yield "spec.persistentVolumeClaimRetentionPolicy"
    annotations = (template.get("metadata") or {}).get("annotations")
    yield from _annotations("spec.template.metadata.annotations", annotations, spec["template"]["metadata"])
    volumes = (template.get("spec") or {}).get("volumes") or ()
    if len(volumes) != len(spec["template"]["spec"].get("volumes") or ()):
        yield "number of volumes"


def _service(current: Service, manifest: Manifest) -> Iterator[str]:
    spec = manifest["spec"]
    if current.spec.type != spec["type"]:
        yield "spec.type"
    if set(current.spec.load_balancer_source_ranges) != set(spec.get("loadBalancerSourceRanges") or ()):
        yield "spec.loadBalancerSourceRanges"
    if current.spec.selector != (spec.get("selector") or {}):
        yield "spec.selector"
    if spec["type"] != "ClusterIP" and current.spec.external_traffic_policy != spec.get("externalTrafficPolicy", ""):
        yield "spec.externalTrafficPolicy"
    port = spec["ports"][0].get("nodePort") or 0
    if port and (not current.spec.ports or current.spec.ports[0].node_port != port):
        yield "spec.ports[0].nodePort"


def _budget(current: PodDisruptionBudget, manifest: Manifest) -> Iterator[str]:
    spec = manifest["spec"]
    if current.spec.min_available != spec.get("minAvailable"):
        yield "spec.minAvailable"
    if current.spec.max_unavailable != spec.get("maxUnavailable"):
        yield "spec.maxUnavailable"
    if current.spec.selector.match_labels != spec["selector"]["matchLabels"]:
        yield "spec.selector"


def _secret(current: SecretObject, manifest: Manifest) -> Iterator[str]:
    """Lines of a pooler's user list have no order (spec objects Q21)."""
    for key, value in sorted(manifest.get("data", {}).items()):
        text = value.reveal() if isinstance(value, Secret) else value
        content = Secret(base64.b64decode(text).decode("utf-8", "replace"))
        present = current.data.get(key) or Secret("")
        if sorted(present.reveal().splitlines()) != sorted(content.reveal().splitlines()):
            yield f"data[{key}]"


def _deployment(current: Deployment, manifest: Manifest) -> Iterator[str]:
    """Compare the fields that the Zalando operator compares.

    Others would replace pooler pods needlessly (spec objects 9.6).

    Capabilities are compared too. That operator never sets them, and they show that the manifest requests restricted
    pods.
    """
    spec, template = manifest["spec"], fields(current.spec.template)
    if current.spec.replicas != spec["replicas"]:
        yield "spec.replicas"
    annotations = (template.get("metadata") or {}).get("annotations")
    yield from _annotations("spec.template.metadata.annotations", annotations, spec["template"]["metadata"])
    present, desired = _first_container(template), spec["template"]["spec"]["containers"][0]
    if present.get("image") != desired.get("image"):
        yield "container connection-pooler: image"
    for kind in ("requests", "limits"):
        pair = [amounts((container.get("resources") or {}).get(kind)) for container in (present, desired)]
        if any(pair[0].get(name) != pair[1].get(name) for name in ("cpu", "memory")):
            yield f"container connection-pooler: {kind}"
    if cleaned(_capabilities(present)) != cleaned(_capabilities(desired)):
        yield "container connection-pooler: capabilities"
    for name in ("PGUSER", "PGSCHEMA"):
        if _variable(present, name) != _variable(desired, name):
            yield f"container connection-pooler: env {name}"


def _capabilities(container: Mapping[str, Any]) -> Any:
    return (container.get("securityContext") or {}).get("capabilities")


def _cron_job(current: CronJob, manifest: Manifest) -> Iterator[str]:
    present, desired = fields(current.spec), manifest["spec"]
    if present.get("schedule") != desired["schedule"]:
        yield "spec.schedule"
    if desired.get("suspend") and not present.get("suspend"):
        yield "spec.suspend"
    pods = [_of_job(spec.get("jobTemplate") or {}).get("template") or {} for spec in (present, desired)]
    containers = _first_container(pods[0]), _first_container(pods[1])
    if _is_of_version_1(current):
        containers = _with_common_variables(*containers)
    else:
        yield from _job_settings(current, manifest)
    annotations = NO_CONSOLIDATION | ((pods[0].get("metadata") or {}).get("annotations") or {})
    yield from _annotations("annotations of the pod template", annotations, pods[1].get("metadata") or {})
    differences = container_differences(*containers, lazy=False)
    yield from (f"container logical-backup: {what}" for what in differences)


def _job_settings(current: CronJob, manifest: Manifest) -> Iterator[str]:
    """Compare the fields that the Zalando operator sets from 2.0 on."""
    present, desired = fields(current.spec), manifest["spec"]
    for name in ("successfulJobsHistoryLimit", "failedJobsHistoryLimit"):
        if present.get(name) != desired[name]:
            yield f"spec.{name}"
    current_job, desired_job = (spec.get("jobTemplate") or {} for spec in (present, desired))
    if current.metadata.labels != manifest["metadata"].get("labels") or _labels(current_job) != _labels(desired_job):
        yield "labels"
    if _of_job(current_job).get("ttlSecondsAfterFinished") != _of_job(desired_job).get("ttlSecondsAfterFinished"):
        yield "spec.jobTemplate.spec.ttlSecondsAfterFinished"


def _is_of_version_1(current: CronJob) -> bool:
    job = fields(current.spec).get("jobTemplate") or {}
    return not _labels(job) and "ttlSecondsAfterFinished" not in _of_job(job)


def _with_common_variables(present: Fields, desired: Fields) -> tuple[Fields, Fields]:
    """Omit the variables of other providers from ``present``, and those of later releases from ``desired``."""
    had, needs = ({entry["name"]: entry for entry in one.get("env") or ()} for one in (present, desired))
    used = [entry for name, entry in had.items() if name in needs or not name.startswith(("LOGICAL_BACKUP_", "AWS_"))]
    known = [entry for name, entry in needs.items() if name in had or name not in _LATER_BACKUP_VARIABLES]
    return {**present, "env": used}, {**desired, "env": known}


def _event_stream(current: FabricEventStream, manifest: Manifest) -> Iterator[str]:
    labels = manifest["metadata"].get("labels") or {}
    if current.metadata.labels != labels:
        yield "metadata.labels"
    if unordered(current.spec.streams) != unordered(manifest["spec"]["eventStreams"]):
        yield "spec.eventStreams"


def _labels(thing: Mapping[str, Any]) -> Any:
    return cleaned((thing.get("metadata") or {}).get("labels"))


def _of_job(job: Mapping[str, Any]) -> Mapping[str, Any]:
    return job.get("spec") or {}


def _first_container(template: Mapping[str, Any]) -> Mapping[str, Any]:
    containers: list[Mapping[str, Any]] = (template.get("spec") or {}).get("containers") or []
    return containers[0] if containers else {}


def _variable(container: Mapping[str, Any], name: str) -> Any:
    entry: Mapping[str, Any] = next(
        (variable for variable in container.get("env") or () if variable["name"] == name), {}
    )
    return cleaned({key: value for key, value in entry.items() if key != "name"})


_BY_KIND: Mapping[type[Any], Callable[[Any, Manifest], Iterator[str]]] = {
    StatefulSet: _statefulset,
    Service: _service,
    PodDisruptionBudget: _budget,
    SecretObject: _secret,
    Deployment: _deployment,
    CronJob: _cron_job,
    FabricEventStream: _event_stream,
}
