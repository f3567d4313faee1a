"""Keeps a standby cluster from being promoted with less data than ``pgherd promote`` has shown in its question.

Removing ``spec.standby`` promotes the cluster even without an operation. So the promise is an annotation that arrives
with that edit. It names the edit's generation, and therefore never holds back a later promotion.
"""

from __future__ import annotations

from pgherd.facts.observed import Observed
from pgjobs.keys import PROMOTION_NEEDS


def lacks_promised_data(observed: Observed) -> str:
    """Return why a promotion would break the promise; empty if it would not, or if there is none."""
    if observed.resource is None:
        return ""
    metadata, leader = observed.resource.metadata, observed.leader
    generation, _, position = metadata.annotations.get(PROMOTION_NEEDS, "").partition(" ")
    if generation != str(metadata.generation) or not position.isdecimal():
        return ""
    fix = f"To fix: run pgherd promote {observed.key.name} again"
    if leader is None or leader.position is None:
        return f"no standby leader reports its WAL position. {fix}"
    if leader.position < int(position):
        return f"{leader.name} has less data than the standby leader had when the promotion was confirmed. {fix}"
    return ""
