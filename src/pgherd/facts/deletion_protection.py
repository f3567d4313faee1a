"""``spec.deletionProtection``. It is read from the stored resource, so it also holds for an invalid manifest."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pgherd.facts.key import Key
from pgherd.facts.postgresql import PostgresqlResource
from pgherd.facts.view import fields

FIELD = "deletionProtection"


def is_protected(resource: PostgresqlResource | None) -> bool:
    return resource is not None and FIELD.encode() in bytes(resource.spec) and fields(resource.spec).get(FIELD) is True


def refusal(cluster: Key) -> str:
    """Return the message for a protected cluster. The chart's admission policies have the same one."""
    fix = f"pgherd set -n {cluster.namespace} {cluster.name} {FIELD}=false"
    return f"postgresql {cluster} has spec.{FIELD}. To delete it, first run: {fix}"


def refusal_for(resource: Mapping[str, Any]) -> str:
    """Return :func:`refusal` for a whole object; empty if it is not protected."""
    if (resource.get("spec") or {}).get(FIELD) is not True:
        return ""
    return refusal(Key(resource["metadata"]["namespace"], resource["metadata"]["name"]))
