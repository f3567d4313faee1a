"""Records that a cluster has no data yet, so that the guards for existing data do not bind it.

Invariant: a StatefulSet gets :data:`NO_DATA` only when it is created without any volume, and loses it with the first
sign of data. Clusters on kept volumes, of earlier releases and of other operators therefore count as having data.
"""

from __future__ import annotations

from pgherd.desired.context import Context
from pgherd.facts.no_data import NO_DATA, has_data, is_still_empty
from pgherd.facts.observed import Observed
from pgherd.plan.steps import Manifest


def with_no_data(observed: Observed, ctx: Context, statefulset: Manifest) -> Manifest:
    """Annotate the desired StatefulSet while the cluster has no data."""
    volume = ctx.postgresql.spec.volume
    is_new = not (observed.is_created or observed.claims or volume.selector or has_data(observed))
    if not is_new and not is_still_empty(observed):
        return statefulset
    metadata = statefulset["metadata"]
    return {
        **statefulset,
        "metadata": {**metadata, "annotations": {**metadata.get("annotations", {}), NO_DATA: "true"}},
    }
