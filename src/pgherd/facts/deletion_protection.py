"""``spec.deletionProtection``, the confirmation of a deletion, and the admission policies.

The first two are read from the stored resource, so they also hold for an invalid manifest.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from pgherd.facts.key import Key
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.objects.view import fields
from pgjobs.free_name import record_name
from pgjobs.keys import DELETION_CONFIRMED

FIELD = "deletionProtection"
POLICIES = ("clusters", "namespaces", "claims", "volumes")
"""The admission policies and their bindings have names that end with ``-protected-`` and one of these."""


def is_protected(resource: PostgresqlResource | None) -> bool:
    return resource is not None and FIELD.encode() in bytes(resource.spec) and fields(resource.spec).get(FIELD) is True


def is_confirmed(resource: PostgresqlResource | None) -> bool:
    """True if a person has confirmed the deletion of this very resource, and not of one whose manifest it copies."""
    return resource is not None and resource.metadata.annotations.get(DELETION_CONFIRMED) == resource.metadata.uid


def free_name_record(cluster: Key, labels: Mapping[str, str]) -> dict[str, Any]:
    """Return the ConfigMap of :mod:`pgjobs.free_name`. ``labels`` make it a child of the next cluster."""
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": record_name(cluster.name), "namespace": cluster.namespace, "labels": dict(labels)},
        "data": {"purpose": f"{cluster.name} was deleted on purpose. The next cluster of this name starts empty."},
    }


def has_policies(bindings: Iterable[str]) -> bool:
    """True if these names include the bindings of all admission policies."""
    return {name.rpartition("-protected-")[2] for name in bindings} >= set(POLICIES)


def only_copy_refusal(cluster: Key) -> str:
    """Return the message for a namespace with a labeled claim. The chart's admission policy has the same one."""
    fix = f"pgherd delete -n {cluster.namespace} {cluster.name}"
    return f"the volumes of postgresql {cluster} may have the only copy of its data. To destroy it, first run: {fix}"


def refusal(cluster: Key) -> str:
    """Return the message for a protected cluster. The chart's admission policies have the same one."""
    fix = f"pgherd set -n {cluster.namespace} {cluster.name} {FIELD}=false"
    return f"postgresql {cluster} has spec.{FIELD}. To delete it, first run: {fix}"


def refusal_for(resource: Mapping[str, Any]) -> str:
    """Return :func:`refusal` for a whole object; empty if it is not protected."""
    if (resource.get("spec") or {}).get(FIELD) is not True:
        return ""
    return refusal(Key(resource["metadata"]["namespace"], resource["metadata"]["name"]))
