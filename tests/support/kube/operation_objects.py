"""``PostgresOperation`` objects as users create them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pgherd.fields.operation_stages import stage_of
from pgjobs.keys import CREATED_BY
from tests.support.kube.api_client import Api, eventually
from tests.support.platform.clusters import Cluster

STAGES = {
    **dict.fromkeys(("upgrade the primary", "exchange the data", "the restored data lead"), "Switching"),
    "members follow": "Rejoining",
}
"""The steps with which a later stage begins."""


def operation(
    action: str, name: str = "wish", *, status: Mapping[str, Any] | None = None, created: str = "11:59:30", **spec: Any
) -> dict[str, Any]:
    """Return an operation as a command creates it. The keywords may include the action's ``arguments``."""
    own = {key: spec.pop(key) for key in ("approved", "startingDeadlineSeconds") if key in spec}
    return {
        "apiVersion": "pgherd.io/v1alpha1",
        "kind": "PostgresOperation",
        "metadata": {
            "name": name,
            "uid": f"uid-of-{name}",
            "creationTimestamp": f"2026-03-02T{created}Z",
            "annotations": {CREATED_BY: "command"},
        },
        "spec": {"cluster": "acid-demo", "action": action, "arguments": spec, **own},
        **({"status": _with_stage(action, status, "check" in spec)} if status else {}),
    }


def _with_stage(action: str, status: Mapping[str, Any], only_checks: bool) -> dict[str, Any]:
    """Add what the operator records with the steps of an operation that has begun."""
    if status.get("phase") != "Running" and not status.get("steps"):
        return dict(status)
    reached = [STAGES[step["name"]] for step in status.get("steps", ()) if step["name"] in STAGES]
    if only_checks:
        return {"progressTime": status.get("startTime", "2026-03-02T11:59:30Z"), **status}
    return {"stage": str(stage_of(action, reached[-1] if reached else "").name), **status}


def begin(cluster: Cluster, action: str, name: str, **arguments: str | bool) -> None:
    """Declare the operation for a running cluster, as a user's file does."""
    request = operation(action, f"{cluster.name}-{name}", **arguments)
    request["metadata"] = {"name": request["metadata"]["name"]}
    request["spec"]["cluster"] = cluster.name
    cluster.api.call("POST", objects(cluster.api), request)


def ended(cluster: Cluster, name: str) -> Mapping[str, Any]:
    """Wait for the operation to end, and return its status."""
    path = f"{objects(cluster.api)}/{cluster.name}-{name}"

    def status() -> Mapping[str, Any] | None:
        present: Mapping[str, Any] = cluster.api.get(path).get("status", {})
        return present if present.get("phase") in ("Succeeded", "Failed") else None

    return eventually(status, f"{name} of {cluster.name} ends")


def ask(cluster: Cluster, action: str, name: str, **arguments: str) -> Mapping[str, Any]:
    """Create an operation and wait for its end."""
    begin(cluster, action, name, **arguments)
    return ended(cluster, name)


def listed(api: Api) -> list[Any]:
    """Return the operations of all clusters, oldest first, except those that only run checks."""
    found = (one for one in api.get(objects(api))["items"] if "check" not in one["spec"].get("arguments", {}))
    return sorted(found, key=lambda one: one["metadata"]["creationTimestamp"])


def unfinished(api: Api) -> list[Any]:
    """Return the operations that have no result, or that a finalizer still keeps."""
    return [
        one
        for one in listed(api)
        if one.get("status", {}).get("phase") not in ("Succeeded", "Failed") or "deletionTimestamp" in one["metadata"]
    ]


def delete_unfinished(api: Api) -> None:
    for one in unfinished(api):
        api.call("DELETE", f"{objects(api)}/{one['metadata']['name']}")


def objects(api: Api) -> str:
    return f"{api.root('pgherd.io/v1alpha1')}/postgresoperations"
