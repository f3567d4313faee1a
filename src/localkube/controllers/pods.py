"""Pod helpers for the workload controllers."""

from __future__ import annotations

import copy
import hashlib
import json
from collections.abc import Callable, Iterable

from localkube.api import Api, Event, Object, Status
from localkube.controllers.loop import Key
from localkube.controllers.recorder import Recorder


def revision(template: Object) -> str:
    text = json.dumps(template, sort_keys=True)
    return hashlib.sha256(text.encode()).hexdigest()[:10]


def is_ready(pod: Object) -> bool:
    conditions = (pod.get("status") or {}).get("conditions") or []
    return any(c["type"] == "Ready" and c["status"] == "True" for c in conditions)


def is_terminating(pod: Object) -> bool:
    return bool(pod["metadata"].get("deletionTimestamp"))


def phase(pod: Object) -> str:
    return str((pod.get("status") or {}).get("phase", "Pending"))


def is_finished(pod: Object) -> bool:
    return phase(pod) in ("Succeeded", "Failed")


def controller_of(obj: Object) -> Object:
    """The reference to the controller that made it; empty without one."""
    references = obj["metadata"].get("ownerReferences") or []
    return next((reference for reference in references if reference.get("controller")), {})


def reference_to(owner: Object) -> Object:
    return {
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "name": owner["metadata"]["name"],
        "uid": owner["metadata"]["uid"],
        "controller": True,
        "blockOwnerDeletion": True,
    }


def keys_of(resource: str, kind: str) -> Callable[[Event], Iterable[Key]]:
    """Which objects of ``resource`` an event concerns: the object itself, or the one that controls it."""

    def keys(event: Event) -> Iterable[Key]:
        meta = event.object["metadata"]
        if event.resource == resource:
            yield meta["namespace"], meta["name"]
        elif (owner := controller_of(event.object)).get("kind") == kind:
            yield meta["namespace"], owner["name"]

    return keys


def owned(api: Api, resource: str, owner: Object) -> list[Object]:
    """Objects of this kind that the owner's controller made, the oldest first."""
    meta = owner["metadata"]
    mine = [pod for pod in api.list(resource, meta["namespace"]) if controller_of(pod).get("uid") == meta["uid"]]
    return sorted(mine, key=lambda pod: (pod["metadata"]["creationTimestamp"], pod["metadata"]["name"]))


def create_pod(api: Api, recorder: Recorder, owner: Object, prefix: str, labels: Object) -> None:
    """Create a pod from the owner's template, with additional labels."""
    template = copy.deepcopy(owner["spec"]["template"])
    metadata = template.get("metadata") or {}
    pod = {
        "metadata": {
            "generateName": prefix,
            "namespace": owner["metadata"]["namespace"],
            "labels": (metadata.get("labels") or {}) | labels,
            "annotations": metadata.get("annotations") or {},
            "ownerReferences": [reference_to(owner)],
        },
        "spec": template["spec"],
    }
    try:
        name = api.create("pods", pod)["metadata"]["name"]
    except Status as status:
        recorder.record(owner, "FailedCreate", f"Error creating: {status.message}", warning=True)
        raise
    recorder.record(owner, "SuccessfulCreate", f"Created pod: {name}")


def delete_pod(api: Api, recorder: Recorder, owner: Object, pod: Object) -> None:
    meta = pod["metadata"]
    api.delete("pods", meta["namespace"], meta["name"], uid=meta["uid"])
    recorder.record(owner, "SuccessfulDelete", f"Deleted pod: {meta['name']}")
