"""``Import`` and ``Export``: the record of the work that ``spec.import`` or ``spec.export`` requests.

A worker in the primary's pod does the work and keeps its state in the databases (``pgherd_instance.jobs.transfer``).
The operator only makes sure that the current leader runs a worker with the current request, and copies its reports.

The operation outlives the section, because the other server must be cleaned up. It can take days, so it does not occupy
the queue of operations.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from pgherd.api import quantity
from pgherd.api.manifest.transfer import Transfer
from pgherd.api.operation import Phase
from pgherd.facts.jobs import job_report
from pgherd.facts.observed import Observed
from pgherd.facts.operations import OperationStep, PostgresOperation
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.pod_job import is_silent, step_in
from pgherd.plan.operations.progress import Progress, failed, pending, succeeded
from pgherd.plan.operations.steps import AbandonTransfer, CreateOperation, RedirectSecrets, RunTransfer
from pgherd.plan.operations.version import annotate, no_operations, operation_manifest
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step
from pgjobs import TRANSFER, Report
from pgjobs import Phase as JobPhase

ACTIONS = ("Import", "Export")
COMPLETED = "pgherd.io/{}-completed"
"""Annotation that keeps a section from starting a second transfer. It is removed with the section."""
STEPS = (JobPhase.START, JobPhase.COPY, JobPhase.COMPARE, JobPhase.READY, JobPhase.SWITCH)
"""Phases that are recorded as steps of the operation."""
SWITCHED, BACK = "switched", "back"
"""Steps that are recorded once the applications' Secrets lead to the target, or to the source again."""
DEFAULT_WAL = "10Gi"


def transfer_id(cluster_uid: str, action: str) -> str:
    """Return the part of the slots' names that is unique to this cluster."""
    return hashlib.sha256(f"{cluster_uid} {action}".encode()).hexdigest()[:8]


def request_of(action: str, identifier: str, section: Transfer | None, operation_uid: str = "") -> dict[str, Any]:
    """Return the request for the pod, without the URL. Its ``token`` changes with the section."""
    request: dict[str, Any] = {"id": identifier, "direction": action.lower(), "stage": "end"}
    if section is not None:
        request |= {
            "stage": section.stage or "follow",
            "databases": section.databases or [],
            "method": section.method or "logical",
            "max_retained_wal": int(quantity.parse(section.max_retained_wal or DEFAULT_WAL)),
            "max_rate": int(quantity.parse(section.max_rate or "0")),
            "address": section.address or "",
            "way_back": bool(section.way_back),
            "secret": section.secret_name,
        }
        # Without these fields, the token is the one that released operators and commands compute.
        lists = section.model_dump(include={"exclude_schemas", "exclude_tables", "accepted"})
        request |= {key: names for key, names in lists.items() if names}
    token = hashlib.sha256(json.dumps([request, operation_uid], sort_keys=True).encode()).hexdigest()[:16]
    return {**request, "token": token}


def plan_transfers(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Create the operation for a new section."""
    resource, operations = cluster.observed.resource, cluster.observed.operations
    if resource is None:
        return
    is_busy = bool(unfinished(cluster.observed))
    open_actions = {one.spec.action for one in operations or () if not one.is_finished}
    for action in ACTIONS:
        section, field = _section(cluster, action), f"spec.{action.lower()}"
        if _is_completed(cluster, action):
            if section is None:
                yield annotate(cluster, {COMPLETED.format(action.lower()): None}, f"{field} was removed")
        elif section is None or action in open_actions:
            continue
        elif operations is None:
            yield Blocked(field, no_operations(cluster, f"an {action.lower()}"))
        elif cluster.context.is_standby:
            yield Blocked(field, "a standby cluster is read-only. To fix: promote it first")
        elif is_busy:
            yield Blocked(field, "another import or export has not ended")
        else:
            is_busy, taken, number = True, {operation.metadata.name for operation in operations}, 1
            while (name := f"{cluster.observed.key.name}-{action.lower()}-{number}") in taken:
                number += 1
            arguments = {"id": transfer_id(resource.metadata.uid, action), "secretName": section.secret_name}
            yield CreateOperation(
                reason=f"{field} is set", manifest=operation_manifest(cluster, name, action, arguments)
            )


def transfer(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Keep a worker running on the leader, and report its progress."""
    action, arguments = operation.spec.action, operation.spec.arguments
    section, has_begun = _section(cluster, action), operation.status.phase == Phase.RUNNING
    if not {"id", "secretName"} <= arguments.keys():
        return failed(f"the operator creates this operation. To fix: run pgherd {action.lower()}")
    if not has_begun and (section is None or _is_completed(cluster, action)):
        return failed("cancelled before it began")
    for other in cluster.observed.operations or ():
        if not has_begun and other.is_running and other.kind.breaks_transfers:
            return pending(f"waits for {other.metadata.name}")
    leader = cluster.observed.leader
    if leader is None or not leader.is_healthy:
        return _running("waiting for a healthy primary") if has_begun else pending("there is no healthy primary")
    request = request_of(action, arguments["id"], section, operation.metadata.uid)
    report = job_report(leader.annotations, TRANSFER, request["token"])
    secret = section.secret_name if section is not None else arguments["secretName"]
    if report is not None and (followed := _follow_writes(cluster, operation, report, secret)):
        return followed
    if report is None or is_silent(cluster, report):
        run = step_in(
            leader,
            operation,
            RunTransfer,
            cluster=cluster.observed.key.name,
            secret=secret,
            request=request,
            again=report is not None,
            moves_writes=request["stage"] == ("back" if has_switched(operation) else "switch"),
        )
        return Progress(Phase.RUNNING, report.message if report else f"starting in {leader.name}", act=(run,))
    is_new = report.phase in STEPS and operation.step(report.phase) is None
    return _running(report.message, *([OperationStep(name=str(report.phase))] if is_new else []))


def has_switched(operation: PostgresOperation) -> bool:
    """True if the writes and the applications' Secrets have moved to the target."""
    return [step.name for step in operation.status.steps if step.name in (SWITCHED, BACK)][-1:] == [SWITCHED]


def unfinished(observed: Observed) -> list[PostgresOperation]:
    return [one for one in observed.operations or () if one.spec.action in ACTIONS and not one.is_finished]


def before_deletion(observed: Observed) -> Iterator[Step]:
    """Free the other server, whose disk an abandoned slot would fill.

    The operation is deleted in the same pass, so this is tried once, and an unreachable server cannot block a deletion.
    """
    running = [instance for instance in (observed.leader, *observed.instances) if instance and instance.running]
    for operation in unfinished(observed):
        action, arguments = operation.spec.action, operation.spec.arguments
        if operation.status.phase == Phase.RUNNING and not operation.metadata.deleting:
            yield AbandonTransfer(
                reason="the cluster was deleted",
                namespace=observed.key.namespace,
                member=running[0].name if running else "",
                secret=arguments["secretName"],
                request=request_of(action, arguments["id"], None),
            )


def _follow_writes(cluster: Cluster, operation: PostgresOperation, report: Report, secret: str) -> Progress | None:
    """Redirect the applications before the status shows that the writes have moved, or that the transfer has ended."""
    moved = report.result.get("moved")
    redirect = RedirectSecrets(
        reason=report.message,
        namespace=operation.metadata.namespace,
        cluster=cluster.observed.key.name,
        secret=secret,
        direction=operation.spec.action.lower(),
        moved=moved,
    )
    if ended := _ended(cluster, operation, report):
        return replace(ended, act=(replace(redirect, is_last=True), *ended.act), harmless=True)
    # An old report may be from an earlier time as the leader.
    if moved is not None and not is_silent(cluster, report) and bool(moved) != has_switched(operation):
        step = OperationStep(name=SWITCHED if moved else BACK)
        return replace(_running(report.message, step), act=(redirect,), harmless=True)
    return None


def _ended(cluster: Cluster, operation: PostgresOperation, report: Report) -> Progress | None:
    action = operation.spec.action
    is_wanted = _section(cluster, action) is not None
    if report.phase is JobPhase.DONE:
        note = annotate(cluster, {COMPLETED.format(action.lower()): operation.metadata.name}, report.message)
        return succeeded(report.message, *([note] if is_wanted else []))
    if report.phase is JobPhase.CANCELLED and report.result.get("moved") is None and has_switched(operation):
        return succeeded("complete")  # a previous worker cleaned up, and its report was lost
    if report.phase is JobPhase.CANCELLED:
        return failed(report.message)
    if report.phase is JobPhase.UNSTARTED and not is_wanted and not operation.status.steps:
        return failed("cancelled before it began")
    return None


def _running(message: str, *steps: OperationStep) -> Progress:
    """The cluster itself is not changing, so it does not wait. The controller polls for a silent worker."""
    return Progress(Phase.RUNNING, message, steps, recheck=False)


def _section(cluster: Cluster, action: str) -> Transfer | None:
    spec = cluster.postgresql.spec
    return spec.import_ if action == "Import" else spec.export


def _is_completed(cluster: Cluster, action: str) -> bool:
    resource = cluster.observed.resource
    return resource is not None and COMPLETED.format(action.lower()) in resource.metadata.annotations
