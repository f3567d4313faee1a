"""The recommended cluster, for faults and benchmarks."""

from __future__ import annotations

from typing import Any

from pgherd.client.manifests.recommended import with_recommended
from tests.support.platform.clusters import QUICK


def recommended(**fields: Any) -> dict[str, Any]:
    """Return the arguments of ``Cluster.create``. Zeros count as absent, and displace the short timings of tests."""
    spec = with_recommended({"numberOfInstances": 2, "postgresql": {"version": "18"}, **fields})
    return spec | {"patroni": dict.fromkeys(QUICK, 0) | spec["patroni"]}
