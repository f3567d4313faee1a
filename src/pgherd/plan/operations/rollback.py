"""``Revert`` and ``Confirm``: roll back to the data from before an upgrade or a restore, or delete it.

The system identifier in Patroni's store determines which data the members use (``pgherd_instance.jobs.upgrade``). A
rollback is therefore a single write of the previous identifier. The member with that data becomes the leader, and the
others copy it. Later writes are lost; ``pgherd upgrade NAME --back`` warns about this.

After a logical upgrade, the previous version can replicate from the new one. The rollback is then a reverse cutover and
loses nothing (:mod:`pgherd.plan.operations.cutover`).
"""

from __future__ import annotations

from pgherd.api.operation import Phase
from pgherd.facts.instances import Instance
from pgherd.facts.operations import OperationStep, PostgresOperation
from pgherd.facts.upgrades import PreviousData, previous_data
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.cutover import exchange
from pgherd.plan.operations.pod_job import report_on
from pgherd.plan.operations.previous_data import EXPIRED, forget, kept_already
from pgherd.plan.operations.progress import Progress, failed, pending, running, succeeded
from pgherd.plan.operations.steps import NameData
from pgherd.plan.operations.version import FAILED_AT
from pgherd.plan.steps import PatchObject, Step

RETURN = "the former data lead"


def revert(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Roll the cluster back to the data that a member kept."""
    begun = operation.step(RETURN)
    if begun is None:
        kept = _keeper(cluster)
        if kept is None or kept[1].spare == "true":
            return failed("no member keeps previous data; restore from the archive instead")
        instance, previous = kept
        # Without a leader, the member may be unhealthy only because it waits for data that was lost.
        if not instance.is_healthy and cluster.observed.leader is not None:
            return pending(f"{instance.name}, which keeps the previous data, is not healthy")
        if previous.catch_up:
            return pending(f"the previous data in {instance.name} is catching up with recent writes")
        if previous.follow and cluster.observed.leader not in (None, instance):
            return pending(f"{instance.name} is no longer the primary, and is completing its previous data")
        before = {"member": instance.name, "version": previous.version, "identifier": previous.identifier}
        if previous.follow and instance.is_leader:
            before["follow"] = "true"
        step = OperationStep(name=RETURN, before=before)
        return running(
            f"{instance.name} is rolling back to its previous data, PostgreSQL {previous.version}",
            step,
            *_return(cluster, operation, instance, step),
        )
    member, version = begun.before["member"], begun.before["version"]
    leader = cluster.observed.leader
    waits = _keeper(cluster)  # the member reports the data until it has switched to it
    if waits is not None and (waits[1].identifier != begun.before["identifier"] or waits[1].spare == "true"):
        waits = None
    if waits is not None or leader is None or leader.server_version != version or not leader.is_healthy:
        report = report_on(cluster, operation)
        if report is not None and report.phase == "failed":
            return failed(f"{report.message}; the cluster still runs on the current data")
        pod = next((instance for instance in cluster.observed.instances if instance.name == member), None)
        again = _return(cluster, operation, pod, begun) if report is None else ()
        return running(f"{member} is rolling back to its previous data, PostgreSQL {version}", None, *again)
    others = [
        instance.name
        for instance in cluster.observed.instances
        if not (instance.is_healthy and instance.server_version == version)
    ]
    if others:
        return running(f"rolled back; {', '.join(others)} is copying the data")
    if cluster.postgresql.spec.postgresql.version == version:
        return succeeded("rolled back to the previous data")
    return succeeded(f"rolled back to PostgreSQL {version}; set spec.postgresql.version to {version}")


def confirm(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Delete the previous data."""
    kept = _keeper(cluster)
    if kept is None:
        return succeeded("no previous data remains")
    if operation.spec.arguments.get(EXPIRED) and (unique := kept_already(cluster, "upgrade", unique_only=True)):
        return failed(unique)
    steps = tuple(forget(cluster, operation))
    if not steps:
        return pending(f"{kept[0].name} keeps the previous data but is not running")
    return Progress(Phase.RUNNING, f"{steps[0].member} is deleting the previous data", act=steps)


def _keeper(cluster: Cluster) -> tuple[Instance, PreviousData] | None:
    pairs = ((instance, previous_data(instance)) for instance in cluster.observed.instances)
    kept = [(instance, previous) for instance, previous in pairs if previous is not None]
    return min(kept, key=lambda pair: pair[1].spare == "true", default=None)


def _return(
    cluster: Cluster, operation: PostgresOperation, instance: Instance | None, begun: OperationStep
) -> tuple[Step, ...]:
    """Return the rollback steps. If the manifest has the new version, first block another automatic upgrade."""
    version = begun.before["version"]
    change: Step = name_data(cluster, operation, version, begun.before["identifier"])
    if begun.before.get("follow"):
        if instance is None or not instance.is_healthy:
            return ()
        change = exchange(cluster, operation, instance, version, returns=True)
    resource = cluster.observed.resource
    is_marked = operation.step(RETURN) and resource is not None and FAILED_AT in resource.metadata.annotations
    if is_marked or cluster.postgresql.spec.postgresql.version == version:
        return (change,)
    return _mark(cluster, operation), change


def _mark(cluster: Cluster, operation: PostgresOperation) -> PatchObject:
    key, now = cluster.observed.key, cluster.now.strftime("%Y-%m-%dT%H:%M:%SZ")
    return PatchObject(
        reason=f"requested by PostgresOperation {operation.metadata.name}",
        kind="postgresql",
        namespace=key.namespace,
        name=key.name,
        patch={"metadata": {"annotations": {FAILED_AT: now}}},
        what=f"note {FAILED_AT}",
    )


def name_data(cluster: Cluster, operation: PostgresOperation, version: str, identifier: str) -> NameData:
    """Return the step that switches all members to the data with this system identifier."""
    key = cluster.observed.key
    members = sorted(cluster.observed.instances, key=lambda instance: not instance.is_leader)
    return NameData(
        reason=f"requested by PostgresOperation {operation.metadata.name}",
        kind=cluster.context.store.objects,
        namespace=key.namespace,
        name=f"{key.name}-config",
        patch={"metadata": {"annotations": {"initialize": identifier}}},
        what="",
        version=version,
        writers=tuple(one.name for one in members if one.running) if cluster.context.store.is_etcd else None,
        addresses=tuple(instance.address for instance in members if instance.running),
    )
