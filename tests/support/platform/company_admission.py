"""The admission webhooks, LimitRange and scheduler of a company's cluster. localkube runs this file."""

from __future__ import annotations

import hashlib
import json
import os

from localkube.api import Api, Object

MIRROR = "mirror.example/"
INJECTED = "COMPANY_VARIABLES"
"""Variable of localkube: further variables for all containers, as JSON."""
TOLERATION = {"key": "company.example/pool", "operator": "Exists", "effect": "NoSchedule"}
LIMIT_RANGE = {
    "requests": {"cpu": "10m", "memory": "32Mi", "ephemeral-storage": "100Mi"},
    "limits": {"cpu": "2", "memory": "1Gi", "ephemeral-storage": "2Gi"},
}
FS_GROUP = 2000


def mutate(api: Api, obj: Object) -> None:
    """Change new pods. Like Kyverno, also change the templates of their controllers at each write."""
    match obj["kind"]:
        case "Pod" if not obj["spec"].get("nodeName"):
            apply_policies(obj["spec"])
            _add_defaults(obj["spec"])
            obj["spec"]["nodeName"] = _emptiest_node(api, obj)
        case "StatefulSet" | "Deployment" | "Job":
            apply_policies(obj["spec"]["template"]["spec"])
        case "CronJob":
            apply_policies(obj["spec"]["jobTemplate"]["spec"]["template"]["spec"])


def mirrored(image: str) -> str:
    """Return the name in the company's registry, with the digest that a signature check adds."""
    if image.startswith(MIRROR):
        return image
    return f"{MIRROR}{image}@sha256:{hashlib.sha256(image.encode()).hexdigest()}"


def apply_policies(pod: Object) -> None:
    """Rewrite the images of a pod's spec, and inject variables and a toleration."""
    if TOLERATION not in pod.setdefault("tolerations", []):
        pod["tolerations"].append(dict(TOLERATION))
    injected = {"COST_CENTER": "databases"} | json.loads(os.environ.get(INJECTED, "{}"))
    for container in _containers(pod):
        container["image"] = mirrored(container["image"])
        present = {variable["name"] for variable in container.setdefault("env", [])}
        container["env"] += [{"name": name, "value": value} for name, value in injected.items() if name not in present]


def _add_defaults(pod: Object) -> None:
    pod.setdefault("securityContext", {}).setdefault("fsGroup", FS_GROUP)
    for container in _containers(pod):
        resources = container.setdefault("resources", {})
        for half, defaults in LIMIT_RANGE.items():
            resources[half] = defaults | resources.get(half, {})


def _containers(pod: Object) -> list[Object]:
    return [*pod["containers"], *pod.get("initContainers", ())]


def _emptiest_node(api: Api, pod: Object) -> str:
    """Spread the pods of one controller over the nodes without a taint."""
    owners = pod["metadata"].get("ownerReferences")
    used = [one["spec"].get("nodeName") for one in api.list("pods") if one["metadata"].get("ownerReferences") == owners]
    nodes = [node["metadata"]["name"] for node in api.list("nodes") if not node["spec"].get("taints")]
    return min(nodes, key=used.count)
