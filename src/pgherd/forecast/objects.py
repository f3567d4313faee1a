"""Objects as the API server will show them once a step has written them."""

from __future__ import annotations

from typing import Any

import msgspec

from pgherd.facts.objects import decoding, fingerprint
from pgherd.facts.objects.config_and_storage import ConfigMap, PersistentVolumeClaim, SecretObject
from pgherd.facts.objects.event_streams import FabricEventStream
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.services import Endpoints, NetworkPolicy, Service
from pgherd.facts.objects.view import View
from pgherd.facts.objects.workloads import CronJob, Deployment, PodDisruptionBudget, StatefulSet
from pgherd.plan.comparison.template import is_new_template
from pgherd.plan.databases.secrets import without_content
from pgherd.plan.steps import Manifest
from pgjobs.keys import APPLIED

VIEWS: dict[str, type[View]] = {
    "ConfigMap": ConfigMap,
    "CronJob": CronJob,
    "Deployment": Deployment,
    "Endpoints": Endpoints,
    "FabricEventStream": FabricEventStream,
    "NetworkPolicy": NetworkPolicy,
    "PersistentVolumeClaim": PersistentVolumeClaim,
    "Pod": Pod,
    "PodDisruptionBudget": PodDisruptionBudget,
    "PostgresOperation": PostgresOperation,
    "Secret": SecretObject,
    "Service": Service,
    "StatefulSet": StatefulSet,
}
"""View type of each kind that steps write, as the caches decode it."""


def applied(manifest: Manifest, previous: View | None, uid: str) -> View:
    """Return the object after a server-side apply. For a new object, ``previous`` is None and ``uid`` is used."""
    stamped = decoding.plain(fingerprint.stamped(manifest))
    manager = {"manager": fingerprint.MANAGER, "operation": "Apply", "fieldsV1": fingerprint.field_set(stamped)}
    view = _view(stamped, previous, uid, manager)
    if isinstance(view, SecretObject) and isinstance(previous, SecretObject) and not view.data:
        return msgspec.structs.replace(view, data=previous.data, type=previous.type)
    return view


def created(manifest: Manifest, uid: str) -> View:
    """Return a Secret after its creation. No later apply owns its content."""
    marks = fingerprint.stamped(without_content(manifest))["metadata"]
    owned: Manifest = {"f:metadata": {"f:annotations": {f"f:{APPLIED}": {}}}}
    manager = {"manager": fingerprint.MANAGER, "operation": "Update", "fieldsV1": owned}
    return _view(decoding.plain({**manifest, "metadata": marks}), None, uid, manager)


def by_others(kind: str, name: str, namespace: str, annotations: dict[str, str], **content: Any) -> View:
    """Return an object that Kubernetes or Patroni creates in response to a step."""
    metadata = {"name": name, "namespace": namespace, "uid": f"forecast-{kind}-{name}", "resourceVersion": "1"}
    return _decode({"kind": kind, "metadata": {**metadata, "annotations": annotations}, **content})


def pod(template: Manifest, name: str, namespace: str, uid: str) -> View:
    """Return the pod that a StatefulSet creates from its template."""
    metadata = {**(template.get("metadata") or {}), "name": name, "namespace": namespace, "uid": uid}
    status = {"phase": "Running"}
    return _decode({"kind": "Pod", "metadata": metadata, "spec": template.get("spec") or {}, "status": status})


def finished_pod(manifest: Manifest, uid: str) -> View:
    """Return a pod whose containers have succeeded."""
    ended = [{"name": one["name"], "state": {"terminated": {}}} for one in manifest["spec"]["containers"]]
    status = {"phase": "Succeeded", "containerStatuses": ended}
    return _decode({**manifest, "metadata": {**manifest["metadata"], "uid": uid}, "status": status})


def _view(manifest: Manifest, previous: View | None, uid: str, manager: Manifest) -> View:
    known = previous.metadata if previous is not None else None
    generation = known.generation + 1 if known else 1
    identity = {
        "uid": known.uid if known else uid,
        "resourceVersion": str(known.version + 1 if known else 1),
        "generation": generation,
        "managedFields": [manager],
    }
    view = _decode({**manifest, "metadata": {**manifest["metadata"], **identity}})
    if isinstance(view, StatefulSet | Deployment) and isinstance(previous, StatefulSet | Deployment):
        status = previous.status  # owned by its controller
        if isinstance(previous, StatefulSet) and is_new_template(previous, manifest):
            status = msgspec.structs.replace(status, update_revision=f"forecast-{generation}")
        return msgspec.structs.replace(view, status=status)
    return view


def _decode(body: Manifest) -> View:
    return decoding.decode(VIEWS[body["kind"]], msgspec.json.encode(body))
