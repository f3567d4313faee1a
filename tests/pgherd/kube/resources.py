"""Cluster resources for the tests of this folder, and a client that remembers its writes."""

from __future__ import annotations

import math
from typing import Any

from pgherd.kube.caches import Caches
from pgherd.kube.client import Kube
from pgherd.kube.lease_guard import LeaseGuard


def postgresql(name: str, namespace: str) -> dict[str, object]:
    return {
        "apiVersion": "acid.zalan.do/v1",
        "kind": "postgresql",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"teamId": "acid"},
    }


def remembering(kube: Kube, caches: Caches) -> Kube:
    """Return a client that records its writes, as the leader's does."""
    guard = LeaseGuard()
    guard.open_until(math.inf)
    return kube.guarded(guard, caches)


def cluster(namespace: str, name: str, **spec: Any) -> dict[str, Any]:
    least = {"teamId": "acid", "numberOfInstances": 0, "volume": {"size": "1Gi"}, "postgresql": {"version": "18"}}
    metadata = {"name": name, "namespace": namespace}
    return {"apiVersion": "acid.zalan.do/v1", "kind": "postgresql", "metadata": metadata, "spec": least | spec}
