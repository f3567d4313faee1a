"""``Restore``: point-in-time recovery in place.

Invariant: the cluster runs on its current data until the restored copy is complete on the primary's volume. The primary
keeps the replaced data until the user confirms. As in an upgrade, the pod does the work and reports its progress
(``pgherd_instance.jobs.upgrade``), so an operator crash has no effect. If no server is running, see
:mod:`restore_without_server`.
"""

from __future__ import annotations

from datetime import datetime

from pgherd.api.operation import Phase
from pgherd.facts.operations import OperationStep, PostgresOperation
from pgherd.plan.cluster import Cluster
from pgherd.plan.diagnosis import causes_of_all
from pgherd.plan.operations import restore_without_server
from pgherd.plan.operations.cutover import exchange_data
from pgherd.plan.operations.pod_job import (
    ASKED_AGAIN_AFTER,
    asked_again,
    end_pause,
    is_lost,
    lost_the_lead,
    report_on,
    said,
    start,
)
from pgherd.plan.operations.previous_data import kept_already
from pgherd.plan.operations.progress import Progress, failed, pending, running, succeeded

PREPARE, EXCHANGE = "restore beside the present data", "exchange the data"


def restore(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Advance the restore. With the argument ``check``, run only the preflight checks."""
    if (without_server := operation.step(restore_without_server.FIND)) is not None:
        return restore_without_server.carry_on(cluster, operation, without_server)
    begun, report = operation.step(PREPARE), report_on(cluster, operation)
    if begun is None:
        return _begin(cluster, operation)
    if report is None and operation.step(EXCHANGE) is not None and kept_already(cluster, "restore"):
        # The pod that had the report has been recreated.
        return _follow(cluster, operation, "done", "the cluster runs on the restored data")
    if report is None or report.phase == "check":
        if error := lost_the_lead(cluster, begun):
            return failed(error)
        again = asked_again(cluster, operation, begun)
        return running(said(report) or "searching the archive for the recovery target", None, *again)
    if report.phase == "failed":
        return failed(report.message)
    if operation.spec.arguments.get("check") == "true":
        return succeeded(report.message)
    return _follow(cluster, operation, report.phase, report.message)


def _begin(cluster: Cluster, operation: PostgresOperation) -> Progress:
    target_time, leader = operation.spec.arguments.get("at", ""), cluster.observed.leader
    if not _has_zone(target_time):
        return failed("arguments.at must be a time with a time zone, such as 2026-12-31T14:05:00Z")
    if cluster.context.is_standby:
        return failed("a standby cluster has the data of its source; restore that, or promote this one first")
    if kept := kept_already(cluster, "restore"):
        return failed(kept)
    if leader is None or not leader.is_healthy:
        if causes := causes_of_all(cluster.observed):
            return restore_without_server.begin(cluster, operation, causes)
        return pending("there is no healthy primary")
    step = OperationStep(name=PREPARE, before={"member": leader.name})
    return running("searching the archive for the recovery target", step, start(cluster, operation, leader))


def _has_zone(text: str) -> bool:
    try:
        return datetime.fromisoformat(text).tzinfo is not None
    except ValueError:
        return False


def _follow(cluster: Cluster, operation: PostgresOperation, phase: str, message: str) -> Progress:
    """Track the restore from the primary's shutdown until all members run on the restored data."""
    exchanging, leader = operation.step(EXCHANGE), cluster.observed.leader
    if exchanging is None or phase == "stop":
        begins = OperationStep(name=EXCHANGE) if exchanging is None else None
        return running(message, begins, *exchange_data(cluster, operation, report_on(cluster, operation)))
    if phase != "done" or leader is None or not leader.is_healthy:
        if exchanging.age(cluster.now) > ASKED_AGAIN_AFTER and is_lost(cluster, operation, PREPARE):
            gone = "the member that was swapping its data is gone; another one takes over with the previous data"
            return Progress(Phase.FAILED, gone, act=(end_pause(cluster, operation),), harmless=True)
        return running(message)
    others = [instance.name for instance in cluster.observed.instances if not instance.is_healthy]
    if others:
        return running(f"{message}; {', '.join(others)} is copying the data")
    name = cluster.observed.key.name
    back = f"pgherd restore {name} --back rolls back to the previous data, --confirm deletes it"
    return succeeded(f"{message}; {back}")
