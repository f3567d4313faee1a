"""Keeps a standby cluster from being promoted with less data than ``pgherd promote`` has shown in its question.

Removing ``spec.standby`` promotes the cluster even without an operation. So the promise is an annotation that arrives
with that edit. It names the edit's generation, and therefore never holds back a later promotion.
"""

from __future__ import annotations

from pgherd.facts.observed import Observed

PROMOTION_NEEDS = "pgherd.io/promotion-needs"
"""Annotation of the manifest: a generation, a space, and a WAL position in bytes."""
SOURCE_IS_GONE = "pgherd.io/source-is-gone"
"""Annotation by which the command confirms that a silent source is gone. Each confirmation has a new value."""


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
