"""The recommended cluster, for faults and benchmarks."""

from __future__ import annotations

from typing import Any

from pgherd.client.manifests.recommended import with_recommended


def recommended(**fields: Any) -> dict[str, Any]:
    """Return the arguments of ``Cluster.create``."""
    spec = with_recommended({"numberOfInstances": 2, "postgresql": {"version": "18"}, **fields})
    # The platforms of the tests differ from the defaults in these.
    patroni = {"synchronous_mode": True, **spec.get("patroni", {})}
    return {"enableServerCertificate": True, **spec, "patroni": patroni}
