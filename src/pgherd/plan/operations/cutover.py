"""The cutover of a logical upgrade, in which the new version replaces the running one.

The pods prepare it without affecting clients (``pgherd_instance.jobs.logical_upgrade``). The primary's pod replicates
logically to the new version, and each replica's pod creates a standby of it. The operator triggers the cutover: it
waits for a maintenance window and pauses the pooler.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.api.operation import Phase
from pgherd.facts.instances import Instance
from pgherd.facts.operations import OperationStep, PostgresOperation
from pgherd.facts.upgrades import UpgradeReport, upgrade_report
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.progress import Progress, failed, running
from pgherd.plan.operations.steps import CopyBeside, ExchangeData, GiveUp, TakeOver, copy_of
from pgherd.plan.windows import held_until_window

COPIES = "replicas get the new version"


def is_logical(operation: PostgresOperation) -> bool:
    """True if the upgrade uses logical replication."""
    return operation.spec.arguments.get("strategy") == "logical"


def take_over(cluster: Cluster, operation: PostgresOperation, message: str, name: str) -> Progress:
    """Copy the caught-up new version to the replicas, then cut over in the next window, as the step ``name``."""
    leader, version = cluster.observed.leader, operation.spec.arguments["to"]
    if leader is None or not leader.is_healthy:
        return running(message)
    reports = {
        instance.name: upgrade_report(instance, copy_of(operation.metadata.name))
        for instance in cluster.observed.instances
        if instance is not leader
    }
    if failure := next((report for report in reports.values() if report and report.phase == "failed"), None):
        return failed(f"a replica cannot get the new version: {failure.message}")
    if any(report is None or report.phase != "ready" for report in reports.values()):
        begins = None if operation.step(COPIES) else OperationStep(name=COPIES)
        waiting = ", ".join(member for member, report in reports.items() if report is None or report.phase != "ready")
        return running(
            f"{waiting} is copying PostgreSQL {version}; clients are not affected",
            begins,
            *_copies(cluster, operation, reports),
        )
    if held := held_until_window(cluster, "upgrade", "the change of the version"):
        return running(f"{message}; {held.because}")
    begins = None if operation.step(name) else OperationStep(name=name)
    return running(f"PostgreSQL {version} takes over", begins, exchange(cluster, operation, leader, version))


def _copies(
    cluster: Cluster, operation: PostgresOperation, reports: dict[str, UpgradeReport | None]
) -> Iterator[CopyBeside]:
    for instance in cluster.observed.instances:
        if instance.name in reports and reports[instance.name] is None and instance.is_healthy:
            yield CopyBeside(
                reason=f"requested by PostgresOperation {operation.metadata.name}",
                namespace=cluster.observed.key.namespace,
                member=instance.name,
                uid=instance.uid,
                version=operation.spec.arguments["to"],
                operation=operation.metadata.name,
            )


def given_up(cluster: Cluster, operation: PostgresOperation, message: str) -> Progress:
    """Fail the operation and cancel the pods' preparations. The current version was never interrupted."""
    steps = tuple(
        GiveUp(reason=message, namespace=cluster.observed.key.namespace, member=instance.name, uid=instance.uid)
        for instance in cluster.observed.instances
        if instance.running
    )
    return Progress(Phase.FAILED, message, act=steps, harmless=True)


def exchange(
    cluster: Cluster, operation: PostgresOperation, leader: Instance, version: str, *, returns: bool = False
) -> TakeOver:
    """Return the cutover step, which is idempotent."""
    return TakeOver(
        reason=f"requested by PostgresOperation {operation.metadata.name}",
        namespace=cluster.observed.key.namespace,
        member=leader.name,
        uid=leader.uid,
        address=leader.address,
        version=version,
        operation=operation.metadata.name,
        returns=returns,
    )


def exchange_data(
    cluster: Cluster, operation: PostgresOperation, report: UpgradeReport | None
) -> Iterator[ExchangeData]:
    """Trigger the swap once the member is ready and waits for the poolers to pause.

    Without it, the member proceeds anyway.
    """
    leader = cluster.observed.leader
    if leader is not None and report is not None and report.phase == "stop":
        yield ExchangeData(
            reason=f"requested by PostgresOperation {operation.metadata.name}",
            namespace=cluster.observed.key.namespace,
            member=leader.name,
            uid=leader.uid,
            address=leader.address,
            operation=operation.metadata.name,
            version=operation.spec.arguments.get("to") or leader.server_version,
        )
