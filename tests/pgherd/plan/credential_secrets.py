"""Credential Secrets for the planner's tests."""

from __future__ import annotations

import base64
from typing import Any

from pgjobs.keys import SECRET_CLUSTER

TEMPLATE = "{}.acid-demo.credentials.postgresql.acid.zalan.do"
ACROSS = {"enable_cross_namespace_secret": True}
SHOP = f"Secret/{TEMPLATE.format('shop.reader')}"
APP = f"Secret/{TEMPLATE.format('app')}"
CONTROLLER = {
    "apiVersion": "external-secrets.io/v1",
    "kind": "ExternalSecret",
    "name": "vault",
    "uid": "uid-of-vault",
    "controller": True,
}


def secret(
    role: str, *, namespace: str = "pg-demo", password: str | None = "theirs", **metadata: Any
) -> dict[str, Any]:
    """Return a Secret that a user or another operator created."""
    data = {} if password is None else {"password": base64.b64encode(password.encode()).decode()}
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": TEMPLATE.format(role), "namespace": namespace, **metadata},
        "data": data,
    }


def claimed(by: str, **more: Any) -> dict[str, Any]:
    return secret(
        "shop.reader", namespace="shop", labels={"cluster-name": "acid-demo"}, annotations={SECRET_CLUSTER: by}, **more
    )
