"""``PostgresDatabase`` objects, as their users write and read them."""

from __future__ import annotations

import base64
from typing import Any

from tests.support.kube.api_client import Api, eventually

VERSION = "pgherd.io/v1alpha1"


def database_request(name: str, cluster: str, **spec: Any) -> dict[str, Any]:
    """Return a manifest. Both names have the form ``NAMESPACE/NAME``."""
    metadata, named = (dict(zip(("namespace", "name"), one.split("/"), strict=True)) for one in (name, cluster))
    return {"apiVersion": VERSION, "kind": "PostgresDatabase", "metadata": metadata, "spec": {"cluster": named, **spec}}


def requests_path(api: Api) -> str:
    return f"{api.root(VERSION)}/postgresdatabases"


def ready_condition(request: Any) -> Any:
    return next(one for one in request["status"]["conditions"] if one["type"] == "Ready")


def wait_for_reason(api: Api, name: str, reason: str = "Available") -> Any:
    """Return the object once the operator has given this answer to its present generation."""
    path = f"{requests_path(api)}/{name}"

    def answered() -> Any:
        request = api.get(path)
        is_seen = request["status"]["observedGeneration"] == request["metadata"]["generation"]
        return is_seen and ready_condition(request)["reason"] == reason and request

    try:
        return eventually(answered, f"{api.namespace}/{name} is {reason}")
    except AssertionError as failure:
        failure.add_note(str(api.get(path)["status"]))
        raise


def secret_keys(api: Api, name: str) -> dict[str, str]:
    data = api.get(f"{api.root()}/secrets/{name}")["data"]
    return {key: base64.b64decode(value).decode() for key, value in data.items()}
