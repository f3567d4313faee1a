"""Reports volumes that are about to be lost, and data that is gone.

A new, empty claim has the name of the lost one. So the status records the PersistentVolume of each member that was seen
healthy, and the data is gone once no claim is bound to any of them.
"""

from __future__ import annotations

from pgherd.facts.objects.postgresql import DATA_VOLUMES
from pgherd.facts.observed import Observed
from pgherd.plan.status.facts import StatusFacts
from pgherd.plan.volumes.last_copy import CLAIM, cure, volumes_at_risk

GONE = "the data is gone"


def data_volumes(facts: StatusFacts) -> list[str]:
    """Return the volumes that are known to hold data. After a loss, these are the last ones that did."""
    observed, recorded = facts.observed, set(facts.previous.get(DATA_VOLUMES) or ())
    if observed.uncached_claims:
        return []  # a claim without our labels is invisible once its pod ends, which would look like a loss
    claims = (observed.volumes.claim_of(instance.name) for instance in observed.instances if instance.is_healthy)
    in_use = {claim.spec.volume_name for claim in claims if claim is not None}
    return sorted((recorded | in_use) & _bound(observed) or recorded)


def describe_loss(facts: StatusFacts) -> str:
    """Say that the data is gone, and what is left to do; empty unless that is known."""
    observed, volumes = facts.observed, data_volumes(facts)
    is_visible = CLAIM not in observed.unread and observed.statefulset is not None and not facts.deleting
    is_mounted = any(instance.is_healthy for instance in observed.instances) or volumes_at_risk(observed)
    if not volumes or not is_visible or is_mounted or not _bound(observed).isdisjoint(volumes):
        return ""
    return (
        f"{GONE}: the claims of all volumes that held it were deleted (PersistentVolume {', '.join(volumes)}). "
        "Members restore themselves from the archive if they can. To fix it otherwise: "
        f"bind such a volume again if it was retained, or clone a backup (pgherd backups {observed.key.name})"
    )


def describe_risk(facts: StatusFacts) -> str:
    """Warn of deleted claims that only their pods keep; empty if there are none."""
    observed = facts.observed
    risks = deleted_claims(observed)
    if facts.deleting or not risks:
        return ""
    return (
        f"{'; '.join(risks)}. Such a volume is lost when its pod ends, so do not delete or evict that pod. "
        f"To fix: {cure(observed)}"
    )


def deleted_claims(observed: Observed) -> list[str]:
    """Describe each deleted claim whose pod is not ending yet."""
    if CLAIM in observed.unread:
        return []
    ending = {instance.name for instance in observed.instances if instance.terminating}
    return [risk for member, risk in volumes_at_risk(observed).items() if member not in ending]


def _bound(observed: Observed) -> set[str]:
    return {claim.spec.volume_name for claim in observed.volumes.claims.values() if claim.spec.volume_name}
