"""Notices nodes whose kubelet has missed a renewal of its Lease.

Kubernetes waits for about five renewals. Times are those of this process, so the clocks of the nodes do not matter.
"""

from __future__ import annotations

from pgherd.facts.objects.shared_objects import Lease
from pgherd.kube.client import Kube, Selection
from pgherd.kube.informer import Informer
from pgherd.kube.resources import LEASES
from pgherd.kube.store import Store

NAMESPACE = "kube-node-lease"
USUAL_DURATION = 40
RENEWALS = 4
"""A kubelet renews its Lease this many times within the Lease's duration."""
SLACK = 2.0
"""Seconds for the kubelet's jitter and a slow request."""


class Heartbeats:
    """Run ``informer``, and call :meth:`overdue` about once a second."""

    def __init__(self, kube: Kube) -> None:
        self.informer = Informer[Lease](kube, Store(LEASES, ""), Selection(NAMESPACE), lambda _: None)
        self.informer.consequence = (
            "after a node is lost, Services lead to its pods for about 50 s. To fix: grant list and watch on leases"
        )
        self._seen: dict[str, tuple[int, float]] = {}
        """Node → version of its Lease, and when that version was first seen."""

    def overdue(self, now: float) -> frozenset[str]:
        """Return the nodes that are late. ``now`` is in monotonic seconds. If the watch is broken, all become late."""
        before, self._seen, late = self._seen, {}, set()
        for lease in self.informer.store:
            node, version = lease.metadata.name, lease.metadata.version
            known, since = before.get(node, (version, now))
            self._seen[node] = (version, since := since if known == version else now)
            if now - since > (lease.spec.lease_duration_seconds or USUAL_DURATION) / RENEWALS + SLACK:
                late.add(node)
        return frozenset(late)
