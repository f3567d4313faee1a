"""Children that need nothing but an apply.

The planner applies a child unless two digests show that nothing would change (:mod:`pgherd.facts.fingerprint`). Both
are known without a call: the intent digest is an annotation that the last apply wrote, and the ownership digest changes
as soon as another program writes a field of ours. So a resync with nothing to do writes nothing, and an edit that was
made while no operator ran is found.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator

from pgherd.desired.names import ServiceRole
from pgherd.desired.network.disruption_budgets import desired_critical_budget, desired_primary_budget
from pgherd.desired.network.endpoints import desired_adopted, desired_master_endpoints
from pgherd.desired.network.services import desired_service
from pgherd.facts import fingerprint
from pgherd.facts.config_and_storage import ConfigMap, SecretObject
from pgherd.facts.services import Endpoints
from pgherd.facts.view import View
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.zalando_children import child_differences
from pgherd.plan.steps import Apply, Manifest, Step

MISSING = "it does not exist"
CHANGED = "what is wanted changed"
EDITED = "somebody changed a field that pgherd owns"


def difference(current: View | None, manifest: Manifest, learned: Container[fingerprint.Learned] = ()) -> str:
    """Why the live object must be written; empty when it is as it should be.

    ``learned`` is :attr:`pgherd.facts.observed.Observed.learned`.
    """
    if current is None:
        return MISSING
    metadata = current.metadata
    if metadata.annotations.get(fingerprint.APPLIED) != fingerprint.intent(manifest):
        return CHANGED
    if isinstance(current, SecretObject) and not fingerprint.same_data(current.data, manifest):
        return CHANGED  # values are no part of the intent
    return "" if fingerprint.is_current(metadata.annotations, metadata.ownership, manifest, learned) else EDITED


def is_foreign(current: View) -> bool:
    """The reference wrote it, and we have not yet, or not to the end; or it did so again since, after a way back.

    Then our annotations are still there and not true any more. Only of what stays the reference's for good, such as the
    password in a Secret, nobody can tell when it was written: there our annotation counts.
    """
    metadata = current.metadata
    is_shared = isinstance(current, SecretObject | ConfigMap | Endpoints)
    is_ours = is_shared and metadata.ownership and fingerprint.APPLIED in metadata.annotations
    return metadata.adoptable and not is_ours


def taken_over_reason(differences: Iterable[str]) -> str:
    """Why an object of the reference is written."""
    return f"taken over from the former operator, and different: {', '.join(differences)}"


def plan_apply(cluster: Cluster, manifest: Manifest) -> Iterator[Step]:
    """One apply, if it is needed. :mod:`pgherd.plan.takeover` adopts what the reference wrote and is as wanted."""
    current = cluster.live(manifest)
    if current is not None and current.metadata.deleting:
        return
    if current is not None and is_foreign(current):
        if differences := child_differences(current, manifest):
            yield Apply(reason=taken_over_reason(differences), manifest=manifest, exists=True, takes_over=True)
        return
    if reason := difference(current, manifest, cluster.observed.learned):
        yield Apply(reason=reason, manifest=manifest, exists=current is not None)


def plan_endpoints(cluster: Cluster) -> Iterator[Step]:
    """The master's Endpoints, where Patroni keeps its state in Endpoints and they do not exist (spec objects 6)."""
    endpoints = desired_master_endpoints(cluster.context)
    if endpoints is not None and cluster.live(endpoints) is None:
        yield from plan_apply(cluster, endpoints)


def plan_services(cluster: Cluster) -> Iterator[Step]:
    """Both services (spec objects 5), and what changed on the master's Endpoints."""
    endpoints = desired_master_endpoints(cluster.context)
    if endpoints is not None and cluster.live(endpoints) is not None:
        yield from plan_apply(cluster, endpoints)
    for role in (ServiceRole.MASTER, ServiceRole.REPLICA):
        yield from plan_apply(cluster, desired_service(cluster.context, role))


def plan_disruption(cluster: Cluster) -> Iterator[Step]:
    """Both disruption budgets: they always exist, relaxed instead of deleted (spec objects 7)."""
    yield from plan_apply(cluster, desired_primary_budget(cluster.context))
    yield from plan_apply(cluster, desired_critical_budget(cluster.context))


def plan_adopted(cluster: Cluster) -> Iterator[Step]:
    """Owner and inherited annotations on what Patroni makes for itself; what does not exist yet is left to it.

    An owner that is not wanted any more has to go: Kubernetes would remove Patroni's state with the resource, also
    where a protected deletion keeps everything else.
    """
    for manifest in desired_adopted(cluster.context):
        current = cluster.live(manifest)
        if current is not None and not _is_bare(current, manifest):
            yield from plan_apply(cluster, manifest)


def _is_bare(current: View, manifest: Manifest) -> bool:
    """Nothing of ours is on it, and nothing is wanted there."""
    desired = manifest["metadata"].keys() - {"name", "namespace"}
    return not desired and not current.metadata.ownership and current.metadata.owner("postgresql") is None
