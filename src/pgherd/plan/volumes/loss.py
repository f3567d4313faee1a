"""Reports volumes that are about to be lost, and data that is gone.

A new, empty claim has the name of the lost one. So the status records the PersistentVolume of each member that was seen
healthy, and the data is gone once no claim is bound to any of them.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.api.conditions import ConditionType, Reason
from pgherd.facts.observed import Observed
from pgherd.plan.cluster import Cluster
from pgherd.plan.status_facts import StatusFacts
from pgherd.plan.steps import PatchObject
from pgherd.plan.volumes.last_copy import CLAIM, cure, volumes_at_risk
from pgjobs.member_settings import DATA_GONE

DATA_VOLUMES = "dataVolumes"
"""Field of the status."""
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


def plan_loss_marks(cluster: Cluster) -> Iterator[PatchObject]:
    """Tell the empty members of a reported loss. They cannot distinguish it from a member that is only down."""
    observed = cluster.observed
    degraded = observed.resource.condition(ConditionType.DEGRADED) if observed.resource else None
    is_gone = degraded is not None and degraded.get("reason") == Reason.DATA_LOST
    for instance in observed.instances:
        if (DATA_GONE in instance.annotations) != is_gone and not instance.terminating:
            yield PatchObject(
                reason=GONE if is_gone else "the cluster has data again",
                kind="Pod",
                namespace=observed.key.namespace,
                name=instance.name,
                uid=instance.uid,
                patch={"metadata": {"annotations": {DATA_GONE: "true" if is_gone else None}}},
                what="allow a recovery from the archive" if is_gone else f"remove annotation {DATA_GONE}",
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
