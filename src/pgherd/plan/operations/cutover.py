"""The cutover of a logical upgrade, in which the new version replaces the running one.

The pods prepare it without affecting clients (``pgherd_instance.jobs.logical_upgrade``). The primary's pod replicates
logically to the new version, and each replica's pod creates a standby of it. The operator triggers the cutover: it
waits for a maintenance window and pauses the pooler.

Invariant: the cutover begins only if each replica has reported that its copy will fetch the last rows. With an image of
0.2.0 or earlier, Patroni can promote a copy that lacks them.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.api.operation import Phase
from pgherd.facts.jobs import job_report
from pgherd.facts.operations import OperationStep, PostgresOperation
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.pod_job import is_silent, job_id, step_in
from pgherd.plan.operations.progress import Progress, failed, running
from pgherd.plan.operations.steps import CopyBeside, ExchangeData, GiveUp, NameData, TakeOver
from pgherd.plan.windows import held_until_window
from pgjobs import COPY, UPGRADE, Goal, Report, Request
from pgjobs import Phase as JobPhase
from pgjobs.cutover import CutoverArguments, CutoverResult

COPIES = "replicas get the new version"
COPIES_CATCH_UP = {"copies": "catch up"}
"""Recorded in the step of the cutover. Earlier operators did not check this."""


def is_logical(operation: PostgresOperation) -> bool:
    """True if the upgrade uses logical replication."""
    return operation.spec.arguments.get("strategy") == "logical"


def image_refusal(cluster: Cluster, member: str, report: Report) -> str:
    """Return why the member's image cannot be trusted with a logical upgrade, or an empty string."""
    if len(cluster.observed.instances) == 1 or report.result_as(CutoverResult).copy_catches_up:
        return ""
    risk = f"with the image of {member}, a logical upgrade with replicas can lose the last commits"
    return f"{risk}. To fix: update the database image to pgherd 0.3.0 or later, or upgrade in place"


def may_have_lost_rows(operation: PostgresOperation, switching: OperationStep) -> bool:
    """True if a replica that leads after the cutover may have been promoted without the last rows."""
    return is_logical(operation) and switching.before != COPIES_CATCH_UP


def take_over(cluster: Cluster, operation: PostgresOperation, message: str, name: str) -> Progress:
    """Copy the caught-up new version to the replicas, then cut over in the next window, as the step ``name``."""
    leader, version, copy = cluster.observed.leader, operation.spec.arguments["to"], job_id(operation, ":copy")
    if leader is None or not leader.is_healthy:
        return running(message)
    reports = [
        (one, job_report(one.annotations, COPY, copy)) for one in cluster.observed.instances if one is not leader
    ]
    if failure := next((report for _, report in reports if report and report.phase is JobPhase.FAILED), None):
        return failed(f"a replica cannot get the new version: {failure.message}")
    if waiting := [(one, report) for one, report in reports if report is None or report.phase is not JobPhase.READY]:
        begun, request = (
            operation.step(COPIES),
            Request.of(COPY, CutoverArguments(version=version), id=copy, goal=Goal.PREPARE),
        )
        asked = (one for one, report in waiting if one.is_healthy and (not report or is_silent(cluster, report, begun)))
        return running(
            f"{', '.join(one.name for one, _ in waiting)} is copying PostgreSQL {version}; clients are not affected",
            None if begun else OperationStep(name=COPIES),
            *(step_in(one, operation, CopyBeside, request=request) for one in asked),
        )
    for member, report in reports:
        if report is not None and (refusal := image_refusal(cluster, member.name, report)):
            return failed(refusal)
    if held := held_until_window(cluster, "upgrade", "the change of the version"):
        return running(f"{message}; {held.because}")
    request = Request(kind=UPGRADE, id=job_id(operation), goal=Goal.PAUSE)
    step = step_in(leader, operation, TakeOver, request=request, address=leader.address, target=version)
    begins = None if operation.step(name) else OperationStep(name=name, before=COPIES_CATCH_UP)
    return running(f"PostgreSQL {version} takes over", begins, step)


def given_up(cluster: Cluster, operation: PostgresOperation, message: str) -> Progress:
    """Fail the operation and cancel the pods' preparations. The current version was never interrupted."""
    request, members = Request(kind=UPGRADE, goal=Goal.CANCEL), cluster.observed.instances
    steps = tuple(step_in(one, operation, GiveUp, request=request, reason=message) for one in members if one.running)
    return Progress(Phase.FAILED, message, act=steps, harmless=True)


def exchange_data(cluster: Cluster, operation: PostgresOperation, report: Report | None) -> Iterator[ExchangeData]:
    """Trigger the swap once the member waits for the poolers to pause. Without this, it proceeds after a timeout."""
    leader = cluster.observed.leader
    if leader is not None and report is not None and report.phase is JobPhase.STOP:
        request = Request(kind=UPGRADE, id=job_id(operation), goal=Goal.SWITCH)
        target = operation.spec.arguments.get("to") or leader.server_version
        yield step_in(leader, operation, ExchangeData, request=request, address=leader.address, target=target)


def switch_to(cluster: Cluster, operation: PostgresOperation, version: str, identifier: str) -> NameData:
    """Return the step that switches all members to the data with this system identifier."""
    key = cluster.observed.key
    members = sorted(cluster.observed.instances, key=lambda instance: not instance.is_leader)
    return NameData(
        reason=operation.reason,
        kind=cluster.context.store.objects,
        namespace=key.namespace,
        name=f"{key.name}-config",
        patch={"metadata": {"annotations": {"initialize": identifier}}},
        what="",
        version=version,
        writers=tuple(one.name for one in members if one.running) if cluster.context.store.is_etcd else None,
        addresses=tuple(instance.address for instance in members if instance.running),
    )
