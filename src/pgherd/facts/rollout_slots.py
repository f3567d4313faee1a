"""Rollout slots limit how many clusters apply a new operator configuration or release at once.

A cluster carries the annotation :data:`~pgjobs.keys.ROLLOUT_SLOT` from before its first disruptive step until all its
members are healthy again, so slots survive a change of the operator's leader. An unhealthy cluster keeps its slot.
After :data:`RECOVERY_TIMEOUT`, no further slots are granted until it is fixed or the annotation is removed.

Counting all degraded clusters instead would let one neglected cluster block every change.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta

from pgherd.conditions.names import ConditionType
from pgherd.facts.key import Key
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgjobs.keys import ROLLOUT_SLOT

RECOVERY_TIMEOUT = timedelta(minutes=5)
"""Longer than recreating a member normally takes. A slower image pull only delays the other clusters."""


@dataclass(frozen=True)
class RolloutSlots:
    """``under_way``: clusters that hold a slot. ``stuck``: those among them that stay unhealthy."""

    under_way: frozenset[Key] = frozenset()
    stuck: tuple[Key, ...] = ()

    def before(self, key: Key, limit: int) -> str:
        """Return the reason why this cluster must wait, or an empty string. ``limit``: number of slots, 0 for
        unlimited.
        """
        if key in self.under_way or not limit:
            return ""
        if self.stuck:
            first = self.stuck[0]
            return (
                f"{', '.join(map(str, self.stuck))}: unhealthy since the operator change; rollout stopped. "
                f"To fix: repair the cluster or correct the configuration. To continue without it: "
                f"kubectl annotate postgresql -n {first.namespace} {first.name} {ROLLOUT_SLOT}-"
            )
        if len(self.under_way) >= limit:
            return f"other clusters roll out the operator change first{skip_advice(key.name)}"
        return ""


def skip_advice(cluster: str) -> str:
    """Return the only part of a reason to wait that differs between clusters."""
    return f"; pgherd now {cluster} skips the wait"


def rollout_slots(resources: Iterable[PostgresqlResource], now: datetime) -> RolloutSlots:
    """Derive the slots from the clusters' annotations and conditions."""
    marked = [resource for resource in resources if ROLLOUT_SLOT in resource.metadata.annotations]
    stuck = sorted(
        resource.key
        for resource in marked
        if (since := resource.true_since(ConditionType.DEGRADED)) is not None and now - since > RECOVERY_TIMEOUT
    )
    return RolloutSlots(frozenset(resource.key for resource in marked), tuple(stuck))
