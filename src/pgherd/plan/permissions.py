"""What an operator without some right can still do for a cluster.

Invariant: without a look at the members and their data nothing is planned, because a cluster whose pods may not be seen
looks like one that has none. Any other missing right holds back what needs it, and nothing else.
"""

from __future__ import annotations

from pgherd.facts.observed import Observed
from pgherd.plan.plan import Blocked, Plan, Section

NEEDED = ("Pod", "StatefulSet", "PersistentVolumeClaim")


def without_rights(observed: Observed) -> Plan | None:
    """The plan that says what is missing; None when everything needed can be seen."""
    blocked = tuple(
        Blocked("everything", f"{kind} objects cannot be seen: {observed.unread[kind]}", alarm=True)
        for kind in NEEDED
        if kind in observed.unread
    )
    return Plan(observed.key, (Section("rights", blocked=blocked),)) if blocked else None
