"""``Migrate``: keeps restarts away from a schema migration, records it, and cleans up after a guard that is gone.

The command line starts the guard once the operation runs. The operation has no credentials, and follows the guard's
reports (:mod:`pgjobs.migration`).
"""

from __future__ import annotations

from datetime import timedelta

from pgherd.api.operation import Phase as OperationPhase
from pgherd.facts.objects.operations import OperationStep, PostgresOperation
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.pod_job import is_silent, job_id, report_on, step_in
from pgherd.plan.operations.progress import Progress, failed, pending, running
from pgherd.plan.operations.steps import EndMigration
from pgjobs import END_MIGRATION, MIGRATE, Phase, Report, Request
from pgjobs.migration import MigrationResult, MigrationSettings

GUARD = "guard"
STARTED_WITHIN = timedelta(seconds=60)


def migrate(cluster: Cluster, operation: PostgresOperation) -> Progress:
    leader = cluster.observed.leader
    begun = operation.step(GUARD)
    if begun is None:
        return _begin(cluster)
    report = report_on(cluster, operation, begun, kind=MIGRATE)
    member = begun.before.get("member")
    stalls = report.result_as(MigrationResult).stalls if report else []
    for number, stall in enumerate(stalls, 1):
        if operation.step(name := f"cancellation {number}") is None:
            return running(stall, OperationStep(name=name))
    if report is not None and report.phase.is_final:
        return _end(cluster, operation, report.message, final=report)
    if leader is not None and leader.is_healthy and leader.name != member:
        return _end(cluster, operation, f"{member} is no longer the primary; the migration was stopped")
    if report is None and begun.age(cluster.now) > STARTED_WITHIN:
        return failed("no guard has reported. To fix: run pgherd migrate, which creates this operation itself")
    if report is not None and is_silent(cluster, report):
        return _end(cluster, operation, "its guard is gone; the migration was stopped")
    return running(report.message if report else begun.message)


def _begin(cluster: Cluster) -> Progress:
    leader = cluster.observed.leader
    if leader is None or not leader.is_healthy:
        return pending("waits for a healthy primary")
    if stopping := next((one.name for one in cluster.observed.instances if one.terminating and not one.lost), ""):
        return pending(f"waits until {stopping} has stopped")
    return running(f"the guard starts in {leader.name}", OperationStep(name=GUARD, before={"member": leader.name}))


def _end(cluster: Cluster, operation: PostgresOperation, message: str, final: Report | None = None) -> Progress:
    """Clean up and finish. Without a primary, stay pending, because a later operation may be needed to get one."""
    leader = cluster.observed.leader
    if leader is None or not leader.is_healthy:
        return pending(f"{message}; waits for a primary to clean up")
    settings = MigrationSettings(database=operation.spec.arguments["database"])
    request = Request.of(END_MIGRATION, settings, id=job_id(operation))
    waited = final.result_as(MigrationResult).waited if final else None
    step = step_in(leader, operation, EndMigration, request=request, outcome=message, waited=waited)
    has_succeeded = final is not None and final.phase is Phase.DONE
    return Progress(
        OperationPhase.SUCCEEDED if has_succeeded else OperationPhase.FAILED, message, act=(step,), harmless=True
    )
