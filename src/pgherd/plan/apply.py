"""Plans the child objects that only need a server-side apply.

A child is applied unless two digests show that nothing would change (:mod:`pgherd.facts.objects.fingerprint`). Neither
needs an API request. The intent digest is an annotation from the last apply, and the ownership digest changes when
another program writes one of our fields. An idle resync therefore writes nothing, and edits made while the operator was
down are still detected.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Mapping
from typing import Any

from pgherd.desired.names import ServiceRole
from pgherd.desired.network.endpoints import desired_adopted, desired_master_endpoints
from pgherd.desired.network.services import desired_service
from pgherd.errors import Fault, ManifestError
from pgherd.facts.objects import fingerprint
from pgherd.facts.objects.config_and_storage import ConfigMap, SecretObject
from pgherd.facts.objects.services import Endpoints
from pgherd.facts.objects.view import View, fields
from pgherd.facts.objects.workloads import CronJob, Deployment, StatefulSet
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.zalando_children import child_differences, lost_fields
from pgherd.plan.replica_reads import awaits_labels
from pgherd.plan.steps import Apply, Manifest, Step
from pgjobs.keys import APPLIED, SECRET_CLUSTER

MISSING = "it does not exist"
CHANGED = "the desired state changed"
EDITED = "a field that pgherd owns was changed externally"


def difference(current: View | None, manifest: Manifest, learned: Container[fingerprint.Learned] = ()) -> str:
    """Return why the live object must be written; empty if it is up to date.

    ``learned`` is :attr:`pgherd.facts.observed.Observed.learned`.
    """
    if current is None:
        return MISSING
    metadata = current.metadata
    if metadata.annotations.get(APPLIED) != fingerprint.intent(manifest):
        return CHANGED
    if isinstance(current, SecretObject) and not fingerprint.same_data(current.data, manifest):
        return CHANGED  # the intent digest excludes Secret values
    owner = manifest["metadata"].get("annotations", {}).get(SECRET_CLUSTER)
    if owner and metadata.annotations.get(SECRET_CLUSTER) != owner:
        return EDITED  # the ownership digest does not cover a Secret that was created and never applied
    return "" if fingerprint.is_current(metadata.annotations, metadata.ownership, manifest, learned) else EDITED


def is_foreign(current: View) -> bool:
    """True if the Zalando operator wrote the object and pgherd has not completely adopted it since.

    After a rollback to the Zalando operator our annotations remain but are stale. They count only on objects where that
    operator owns some fields permanently, such as a Secret's password, because its last write cannot be dated there.
    """
    metadata = current.metadata
    is_shared = isinstance(current, SecretObject | ConfigMap | Endpoints)
    is_ours = is_shared and metadata.ownership and APPLIED in metadata.annotations
    return metadata.adoptable and not is_ours


def other_program(cluster: Cluster, manifest: Manifest) -> str:
    """Name the containers of another manager's workload that has this name and none of ours; empty without one.

    An apply keeps the list entries of other managers, so the pods would run both programs.
    """
    current = cluster.live(manifest)
    if not isinstance(current, CronJob | Deployment | StatefulSet) or current.metadata.ownership or is_foreign(current):
        return ""
    return other_containers(current, manifest)


def other_containers(current: CronJob | Deployment | StatefulSet, manifest: Manifest) -> str:
    """Name the containers of the workload if the manifest has none of them; empty otherwise."""
    spec = fields(current.spec) if isinstance(current, CronJob) else {"template": fields(current.spec.template)}
    present = _containers(spec)
    return ", ".join(sorted(present)) if present.isdisjoint(_containers(manifest["spec"])) else ""


def refuse_other_program(cluster: Cluster, manifest: Manifest) -> None:
    """Raise ManifestError for a workload of :func:`other_program`."""
    if names := other_program(cluster, manifest):
        subject = f"{manifest['kind']}/{manifest['metadata']['name']}"
        fault = Fault(subject, f"already exists with other containers ({names})", "delete it, or rename the cluster")
        raise ManifestError(f"postgresql {cluster.observed.key}", [fault])


def _containers(spec: Mapping[str, Any]) -> set[str]:
    if "jobTemplate" in spec:
        return _containers(spec["jobTemplate"]["spec"])
    return {one["name"] for one in spec.get("template", {}).get("spec", {}).get("containers", ())}


def taking_over(current: View, manifest: Manifest, differences: Iterable[str]) -> Apply:
    """Return the step that writes an object of the Zalando operator that differs from the manifest."""
    return Apply(
        reason=f"taken over from the Zalando operator; differences: {', '.join(differences)}",
        manifest=manifest,
        exists=True,
        takes_over=True,
        removes=lost_fields(current, manifest),
    )


def plan_apply(cluster: Cluster, manifest: Manifest) -> Iterator[Step]:
    """Apply the manifest if needed.

    Matching objects of the Zalando operator are left to :mod:`pgherd.plan.takeover`.
    """
    current = cluster.live(manifest)
    if current is not None and current.metadata.deleting:
        return
    if current is not None and is_foreign(current):
        if differences := child_differences(current, manifest):
            yield taking_over(current, manifest, differences)
        return
    refuse_other_program(cluster, manifest)
    if reason := difference(current, manifest, cluster.observed.learned):
        yield Apply(reason=reason, manifest=manifest, exists=current is not None)


def plan_endpoints(cluster: Cluster) -> Iterator[Step]:
    """Create the primary's Endpoints if Patroni stores its state in Endpoints (spec objects 6)."""
    endpoints = desired_master_endpoints(cluster.context)
    if endpoints is not None and cluster.live(endpoints) is None:
        yield from plan_apply(cluster, endpoints)


def plan_services(cluster: Cluster) -> Iterator[Step]:
    """Reconcile both Services (spec objects 5) and update the primary's Endpoints."""
    endpoints = desired_master_endpoints(cluster.context)
    if endpoints is not None and cluster.live(endpoints) is not None:
        yield from plan_apply(cluster, endpoints)
    yield from plan_apply(cluster, desired_service(cluster.context, ServiceRole.MASTER))
    if not awaits_labels(cluster):
        yield from plan_apply(cluster, desired_service(cluster.context, ServiceRole.REPLICA))


def plan_adopted(cluster: Cluster) -> Iterator[Step]:
    """Set the owner and inherited annotations on Patroni's objects, once Patroni has created them.

    An owner reference that is no longer desired must be removed. Otherwise Kubernetes would delete Patroni's state with
    the resource, even if delete protection keeps everything else.
    """
    for manifest in desired_adopted(cluster.context):
        current = cluster.live(manifest)
        if current is not None and not _is_bare(current, manifest):
            yield from plan_apply(cluster, manifest)


def _is_bare(current: View, manifest: Manifest) -> bool:
    """True if pgherd has set nothing on the object and has nothing to set."""
    desired = manifest["metadata"].keys() - {"name", "namespace"}
    return not desired and not current.metadata.ownership and current.metadata.owner("postgresql") is None
