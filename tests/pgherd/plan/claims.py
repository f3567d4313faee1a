"""Volume claims of members."""

from __future__ import annotations

from typing import Any


def claim(name: str, size: str) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": name, "labels": {"cluster-name": "acid-demo"}},
        "spec": {"resources": {"requests": {"storage": size}}},
    }


def bound_claim(ordinal: int, *, marked: bool = False, **metadata: Any) -> dict[str, Any]:
    """Return a member's claim with the volume ``pv-ORDINAL``. A ``marked`` one was deleted while its pod exists."""
    made = claim(f"pgdata-acid-demo-{ordinal}", "5Gi")
    made["spec"]["volumeName"] = f"pv-{ordinal}"
    made["metadata"] |= metadata | ({"deletionTimestamp": "2026-03-02T11:30:00Z"} if marked else {})
    return made
