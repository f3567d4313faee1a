"""Plans what the verdicts need from the operator."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import Step, Wait

RECHECK = 10.0


def plan_verdicts(cluster: Cluster) -> Iterator[Step]:
    """Ask for another pass if a verdict can change without an event."""
    for reason in dict.fromkeys(one.waits_for for one in cluster.context.verdicts if one.waits_for):
        yield Wait(reason=reason, seconds=RECHECK)
