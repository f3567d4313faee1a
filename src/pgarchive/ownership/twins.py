"""Decides between *twins*: clusters with one namespace and name that may run at once, on two Kubernetes clusters.

A twin succeeds the owner once that is silent, as after a disaster. Silence alone is not enough, because the store can
be down or the owner hibernated. So a primary that has run beside the owner, or was replaced, needs a takeover.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from pgarchive.errors import Refused
from pgarchive.ownership import heartbeat, record
from pgarchive.ownership.notes import Tenure
from pgarchive.ownership.record import Cluster, Record
from pgarchive.store import Store

OVERLAP = 1.5 * heartbeat.INTERVAL
"""Seconds of a twin's heartbeats that prove two running primaries. A switchover can overlap with one heartbeat."""


def settle(root: Store, cluster: Cluster, stored: Record, tenure: Tenure, *, is_primary: bool) -> Tenure:
    """Return the new tenure of a cluster with the owner's name, and update the record. Raises Unavailable.

    The cluster may write if the result has ``admitted_by``.
    """
    if not _is_twin(cluster, stored):
        return _admit(root, stored, _present_owner(cluster, stored, is_primary=is_primary))
    was_replaced = tenure.admitted_by not in ("", stored.owner.incarnation)
    if is_primary and (tenure.barred or was_replaced):
        return Tenure(barred=True)
    try:
        return _succeed(root, cluster, stored, tenure, is_primary=is_primary)
    except Refused:
        # The record names a twin, and nothing shows that it is gone.
        return Tenure()


def _is_twin(cluster: Cluster, stored: Record) -> bool:
    owner = stored.owner
    if cluster.uid and cluster.uid == owner.uid:
        return False
    if cluster.site and owner.site:
        return cluster.site != owner.site
    return bool(cluster.uid and owner.uid) and cluster.uid not in stored.previous_uids


def _present_owner(cluster: Cluster, stored: Record, *, is_primary: bool) -> Cluster:
    """Return the owner after a recreation. Pods with an earlier uid may still run, and a standby may be elsewhere."""
    uid = stored.owner.uid if cluster.uid in ("", *stored.previous_uids) else cluster.uid
    site = cluster.site if cluster.site and is_primary else stored.owner.site
    return replace(cluster, uid=uid, site=site)


def _succeed(root: Store, cluster: Cluster, stored: Record, tenure: Tenure, *, is_primary: bool) -> Tenure:
    waiting = Tenure()
    if last := heartbeat.read(root):
        if last.sender == cluster.incarnation and not stored.exclusive:
            # It has already succeeded the owner, but could not overwrite the record.
            return Tenure(admitted_by=stored.owner.incarnation)
        if not is_primary:
            return waiting
        since = tenure.rival_since or last.stored.timestamp()
        if last.stored.timestamp() - since > OVERLAP:
            return Tenure(barred=True)
        waiting = Tenure(rival_since=since)
    silence = heartbeat.silence(root)
    return _admit(root, stored, cluster) if silence is None or silence >= heartbeat.SILENT_AFTER else waiting


def _admit(root: Store, stored: Record, owner: Cluster) -> Tenure:
    if owner.incarnation != stored.owner.incarnation:
        with suppress(Refused):  # the store may forbid overwriting
            record.write(root, stored.passed_to(owner))
            return Tenure(admitted_by=owner.incarnation)
    return Tenure(admitted_by=stored.owner.incarnation)
