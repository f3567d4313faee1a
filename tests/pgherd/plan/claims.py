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
