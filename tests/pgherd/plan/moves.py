"""Volume claims with a storage class, for moves to other volumes."""

from __future__ import annotations

from typing import Any


def claim(name: str, size: str, storage_class: str, **metadata: str) -> dict[str, Any]:
    labels = {"cluster-name": "acid-demo"}
    spec = {"resources": {"requests": {"storage": size}}, "storageClassName": storage_class}
    head = {"apiVersion": "v1", "kind": "PersistentVolumeClaim"}
    return {**head, "metadata": {"name": f"pgdata-{name}", "labels": labels, **metadata}, "spec": spec}
