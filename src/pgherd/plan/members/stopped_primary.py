"""Keeps a stopped primary with ``spec.standby`` from starting as a second writer.

Patroni starts in its stored role, and the operator can change that only afterwards. So the cluster starts only to hand
over to the standby cluster that its manifest names.

Invariant: it does not start while one of its standbys could be promoted without it. A standby takes a waking source as
a sign of life, and records that. The start waits for this record, because a promotion that was decided earlier shows
only some time later.

Without ``spec.standby``, the manifest asks for a writable cluster. It waits only while a promoted standby stops.

Without Patroni's state, only the volume tells the role (:mod:`pgherd_instance.supervisor.stored_role`).
"""

from __future__ import annotations

from pgherd.facts.source import Promotion
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Blocked
from pgherd.plan.volumes.start_order import START

RECHECK = 2.0
"""Seconds. A standby's record causes no event here."""
_WOULD_WRITE = "this cluster stopped as a primary, so it would accept writes despite spec.standby"
_RECREATE = "delete this cluster and its volume claims, and recreate it as a standby"


def second_writer_hold(cluster: Cluster) -> Blocked | None:
    """Return why a cluster that has no members must not get any; None if it may."""
    observed = cluster.observed
    if not observed.is_stopped_primary:
        return None
    if stopping := next((one.name for one in observed.followers if one.is_stopping), ""):
        cause = f"{stopping} was promoted, and may accept writes until its hibernation is complete"
        return Blocked(START, f"{cause}. If this lasts, see pgherd status {stopping}", RECHECK)
    if cluster.postgresql.spec.standby is None:
        return None
    names = {one.promotion: one.name for one in observed.followers}
    if promoted := names.get(Promotion.DONE):
        cure = (
            f"if {promoted} has every row, {_RECREATE}. To use this cluster instead, save the rows that only "
            f"{promoted} has. Then hibernate {promoted}, and remove spec.standby"
        )
        return Blocked(START, f"{_WOULD_WRITE}, and {promoted} was promoted. To fix: {cure}", alarm=True)
    if all(one.uid != observed.source_cluster.uid for one in observed.followers):
        cure = f"if another cluster has taken over and has every row, {_RECREATE}. If none has, remove spec.standby"
        return Blocked(START, f"{_WOULD_WRITE}. To fix: {cure}", alarm=True)
    if asking := names.get(Promotion.POSSIBLE):
        cause = f"{asking} is to be promoted, and has not yet noticed that this cluster wakes"
        return Blocked(START, f"{cause}. If this lasts, check that it runs, or remove spec.standby here", RECHECK)
    return None
