"""The service account of the pods and its role binding: one pair per namespace, shared by all clusters in it.

They are created if missing, without labels or owners (spec objects 11). They are never updated or deleted, because
users may have added image pull secrets or cloud annotations.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.pods.service_account import desired_shared
from pgherd.plan.apply import MISSING
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Apply, Step

SHARED_KINDS = ("ServiceAccount", "RoleBinding")


def plan_service_account(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Create missing objects. One that cannot be read may still exist, so it does not block the pods."""
    for manifest in desired_shared(cluster.context):
        kind, name = manifest["kind"], manifest["metadata"]["name"]
        if reason := cluster.observed.unread.get(kind):
            yield Blocked(f"{kind}/{name}", f"cannot check whether it exists ({reason})")
        elif name not in cluster.observed.surroundings.get(kind, frozenset()):
            yield Apply(reason=MISSING, manifest=manifest)
