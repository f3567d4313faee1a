"""The cutover of a logical upgrade, in which the new version replaces the running one.

The pods prepare it without affecting clients (``pgherd_instance.jobs.logical_upgrade``). The primary's pod replicates
logically to the new version, and each replica's pod creates a standby of it. The operator triggers the cutover: it
waits for a maintenance window and pauses the pooler.

Invariant: the cutover begins only if each replica has a copy of the new version, which then fetches the last rows.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from pgherd.facts.instances import Instance
from pgherd.facts.objects.operations import OperationStep, PostgresOperation
from pgherd.facts.reports.jobs import job_report
from pgherd.plan.cluster import Cluster
from pgherd.plan.explain.diagnosis import state
from pgherd.plan.operations import evidence
from pgherd.plan.operations.pod_job import is_silent, job_id, step_in
from pgherd.plan.operations.progress import Progress, failed, running
from pgherd.plan.operations.steps import CopyBeside, TakeOver
from pgherd.plan.operations.switch import Switch, commit, go_ahead
from pgherd.plan.windows import held_until_window
from pgjobs import COPY, Goal, Report, Request
from pgjobs import Phase as JobPhase
from pgjobs.cutover import CutoverArguments

COPIES = "replicas get the new version"


def take_over(switch: Switch, message: str, step: OperationStep) -> Progress:
    """Copy the caught-up new version to the replicas, then cut over in the next window, as ``step``."""
    cluster, operation = switch.cluster, switch.operation
    version, copy = operation.spec.arguments["to"], job_id(operation, ":copy")
    if switch.primary is None:
        return running(message)
    replicas = (one for one in cluster.observed.instances if one is not switch.primary)
    reports = [(one, job_report(one.annotations, COPY, copy)) for one in replicas]
    if failure := next((report for _, report in reports if report and report.phase is JobPhase.FAILED), None):
        return failed(f"a replica cannot get the new version: {failure.message}")
    if waiting := [(one, report) for one, report in reports if not _has_copy(one, report)]:
        return _await_copies(cluster, operation, waiting)
    if held := held_until_window(cluster, "upgrade", "the change of the version"):
        proof = evidence.of_job(cluster, switch.member, switch.report)
        return replace(running(f"{message}; {held.because}"), evidence=proof)
    return commit(f"PostgreSQL {version} takes over", step, *go_ahead(switch, version, TakeOver))


def _has_copy(replica: Instance, report: Report | None) -> bool:
    """True if the replica's copy of the new version is ready.

    The report of a replica that is down says nothing about its copy.
    """
    return replica.is_healthy and report is not None and report.phase is JobPhase.READY


def _await_copies(
    cluster: Cluster, operation: PostgresOperation, waiting: Sequence[tuple[Instance, Report | None]]
) -> Progress:
    version, begun = operation.spec.arguments["to"], operation.step(COPIES)
    request = Request.of(COPY, CutoverArguments(version=version), id=job_id(operation, ":copy"), goal=Goal.PREPARE)
    asked = (one for one, report in waiting if one.is_healthy and (not report or is_silent(cluster, report, begun)))
    names = ", ".join(one.name for one, _ in waiting)
    away = [f"{one.name} is not healthy: {state(cluster.observed, one)}" for one, _ in waiting if not one.is_healthy]
    progress = running(
        "; ".join([f"{names} is copying PostgreSQL {version}", *(away or ["clients are not affected"])]),
        None if begun else OperationStep(name=COPIES),
        *(step_in(one, operation, CopyBeside, request=request) for one in asked),
    )
    proofs = (
        evidence.of_job(cluster, one, report) if one.is_healthy else evidence.of_member(cluster, one)
        for one, report in waiting
    )
    return replace(progress, evidence="".join(proofs))
