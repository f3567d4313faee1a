"""Makes Kubernetes try a refused database pod again.

The StatefulSet controller doubles its pause after each refusal, up to 17 minutes, and does not notice a raised quota.
Any change of the StatefulSet ends the pause. An annotation outside the template affects no pod.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from pgherd.plan.annotate import annotate
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import PatchObject
from pgjobs.keys import POD_RETRIED_AT


@dataclass(frozen=True, kw_only=True)
class RetryPod(PatchObject):
    """Wake the StatefulSet controller."""

    @property
    def is_routine(self) -> bool:
        return True


def plan_refused_pods(cluster: Cluster) -> Iterator[PatchObject]:
    statefulset, minute = cluster.observed.statefulset, f"{cluster.now:%Y-%m-%dT%H:%MZ}"
    refusal = cluster.observed.refusal_of(statefulset)
    if statefulset is not None and refusal and statefulset.metadata.annotations.get(POD_RETRIED_AT) != minute:
        yield annotate(statefulset, {POD_RETRIED_AT: minute}, refusal, "ask for another attempt", step=RetryPod)
