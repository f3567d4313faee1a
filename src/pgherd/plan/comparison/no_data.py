"""Records that a cluster has no data yet, so that the guards for existing data do not bind it.

Invariant: a StatefulSet gets :data:`NO_DATA` only when it is created without any volume, and loses it with the first
sign of data. Clusters on kept volumes, of earlier releases and of other operators therefore count as having data.
"""

from __future__ import annotations

from pgherd.desired.context import Context
from pgherd.facts.no_data import has_data, is_still_empty
from pgherd.facts.observed import Observed
from pgherd.plan.steps import Manifest
from pgjobs.keys import NO_DATA


def with_no_data(observed: Observed, ctx: Context, statefulset: Manifest) -> Manifest:
    """Annotate the desired StatefulSet while the cluster has no data."""
    volume = ctx.postgresql.spec.volume
    has_no_volume = not (observed.is_created or observed.claims) or _is_replaced_before_first_volume(observed)
    is_new = has_no_volume and not volume.selector and not has_data(observed)
    if not is_new and not is_still_empty(observed):
        return statefulset
    metadata = statefulset["metadata"]
    return {
        **statefulset,
        "metadata": {**metadata, "annotations": {**metadata.get("annotations", {}), NO_DATA: "true"}},
    }


def _is_replaced_before_first_volume(observed: Observed) -> bool:
    """True if a StatefulSet has left only pending pods and their unbound claims, as after a wrong storage class.

    A claim that is older than the cluster was kept or restored, so it may be waiting for a volume with data.
    """
    resource, members = observed.resource, observed.instances
    if observed.statefulset is not None or resource is None or not members or observed.uncached_claims:
        return False
    if any(one.node or observed.volumes.claim_of(one.name) is None for one in members):
        return False
    created, claims = resource.metadata.creation_timestamp or "", observed.claims.values()
    are_own = all("" < created <= (claim.metadata.creation_timestamp or "") for claim in claims)
    return are_own and not any(claim.spec.volume_name or claim.spec.has_source for claim in claims)
