"""``Import`` and ``Export``: the record of the work that ``spec.import`` or ``spec.export`` requests.

A worker in the primary's pod does the work and keeps its state in the databases (``pgherd_instance.jobs.transfer``).
The operator only makes sure that the current leader runs a worker with the current request, and copies its reports.

The operation outlives the section, because the other server must be cleaned up. It can take days, so it does not occupy
the queue of operations.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import takewhile
from typing import Any

import msgspec

from pgherd.api import quantity
from pgherd.api.manifest.transfer import Transfer
from pgherd.api.operation import Phase
from pgherd.facts.objects.operations import OperationStep, PostgresOperation
from pgherd.facts.observed import Observed
from pgherd.facts.reports.jobs import job_report
from pgherd.plan.annotate import annotate_cluster
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.pod_job import is_silent, step_in
from pgherd.plan.operations.progress import Progress, failed, pending, succeeded
from pgherd.plan.operations.steps import AbandonTransfer, CreateOperation, RedirectSecrets, RunTransfer
from pgherd.plan.operations.version import no_operations, operation_manifest
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step
from pgjobs import TRANSFER, Report
from pgjobs import Phase as JobPhase
from pgjobs.differences import unaccepted
from pgjobs.keys import TRANSFER_ABANDONED, TRANSFER_COMPLETED, TRANSFER_ID, TRANSFER_MOVED
from pgjobs.transfer import Stage, TransferRequest, TransferResult

ACTIONS = ("Import", "Export")
STEPS = (JobPhase.START, JobPhase.COPY, JobPhase.COMPARE, JobPhase.READY, JobPhase.SWITCH)
"""Phases that are recorded as steps of the operation."""
SWITCHED, BACK = "switched", "back"
"""Steps that are recorded once the applications' Secrets lead to the target, or to the source again."""
END = "end"
"""Step that is recorded when the section is removed. A later section belongs to the next transfer."""
OF_CLUSTER = 8
"""Characters at the start of an id that identify the cluster.

The ids of operators of earlier versions have no others.
"""
NAMED = 10
"""Differences that the status names."""
TOO_LATE = "not cancelled, because the switch came first"
DEFAULT_WAL = "10Gi"


def transfer_id(cluster_uid: str, action: str, generation: int | None = None) -> str:
    """Return the unique part of the names of a transfer that begins at this generation of the manifest.

    Without a generation, return the part that all transfers of the cluster in this direction share.
    """
    shared = _digest(f"{cluster_uid} {action}")[:OF_CLUSTER]
    return shared if generation is None else shared + _digest(f"{shared} {generation}")[:6]


def next_id(
    action: str, uid: str, generation: int, annotations: Mapping[str, str], operations: Iterable[PostgresOperation]
) -> str:
    """Return the id for a new operation of the cluster with this metadata."""
    begun = annotations.get(TRANSFER_ID.format(action.lower()), "")
    # The annotation may have been copied from another cluster's manifest.
    is_own = re.fullmatch(transfer_id(uid, action) + "([0-9a-f]{6})?", begun)
    has_ended = any(one.is_finished and one.spec.arguments.get("id") == begun for one in operations)
    return begun if is_own and not has_ended else transfer_id(uid, action, generation)


def request_of(action: str, identifier: str, section: Transfer | None, operation_uid: str = "") -> TransferRequest:
    """Return the request for the pod, without the URL. Its ``token`` changes with the section.

    For a section without newer fields, the token is the one that earlier versions compute.
    """
    request: dict[str, Any] = {"id": identifier[:OF_CLUSTER], "direction": action.lower(), "stage": "end"}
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
        lists = section.model_dump(include={"exclude_schemas", "exclude_tables", "accepted"})
        request |= {key: names for key, names in lists.items() if names}
    token = _digest(json.dumps([request, operation_uid], sort_keys=True))[:16]
    return msgspec.convert({**request, "id": identifier, "token": token}, TransferRequest)


def current_request(
    operation: PostgresOperation, section: Transfer | None, annotations: Mapping[str, str]
) -> TransferRequest:
    """Return the request of an unfinished operation. ``section`` and ``annotations`` are those of the cluster."""
    action = operation.spec.action
    identifier = operation.spec.arguments["id"]
    request = request_of(action, identifier, None if operation.step(END) else section, operation.metadata.uid)
    if request.stage == Stage.END and annotations.get(TRANSFER_ABANDONED.format(action.lower())) == identifier:
        return msgspec.structs.replace(request, abandons=True, token=_digest(request.token)[:16])
    return request


def plan_transfers(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Create the operation for a new section."""
    resource = cluster.observed.resource
    operations = cluster.observed.operations
    if resource is None:
        return
    is_busy = bool(unfinished(cluster.observed))
    open_actions = {one.spec.action for one in operations or () if not one.is_finished}
    for action in ACTIONS:
        section = _section(cluster, action)
        field = f"spec.{action.lower()}"
        if _is_completed(cluster, action):
            yield from _after_completion(cluster, action, section)
        elif section is None or action in open_actions:
            continue
        elif operations is None:
            yield Blocked(field, no_operations(cluster, f"an {action.lower()}"), needs_user=True)
        elif cluster.context.is_standby:
            yield Blocked(field, "a standby cluster is read-only. To fix: promote it first", needs_user=True)
        elif is_busy:
            yield Blocked(field, "another import or export has not ended")
        else:
            is_busy = True
            taken = {operation.metadata.name for operation in operations}
            number = 1
            while (name := f"{cluster.observed.key.name}-{action.lower()}-{number}") in taken:
                number += 1
            metadata = resource.metadata
            identifier = next_id(action, metadata.uid, metadata.generation, metadata.annotations, operations)
            arguments = {"id": identifier, "secretName": section.secret_name}
            yield CreateOperation(
                reason=f"{field} is set", manifest=operation_manifest(cluster, name, action, arguments)
            )


def _after_completion(cluster: Cluster, action: str, section: Transfer | None) -> Iterator[Step | Blocked]:
    direction = action.lower()
    field = f"spec.{action.lower()}"
    if section is None:
        notes: dict[str, str | None] = dict.fromkeys(
            name.format(direction) for name in (TRANSFER_COMPLETED, TRANSFER_MOVED)
        )
        yield annotate_cluster(cluster.observed, notes, f"{field} was removed")
    elif _annotations(cluster).get(TRANSFER_MOVED.format(direction)) not in (None, _subject(section)):
        fix = "remove the section, then add it again"
        yield Blocked(
            field,
            f"it was changed after the {direction} was complete, so nothing moves. To fix: {fix}",
            needs_user=True,
        )


def transfer(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Keep a worker running on the leader, and report its progress."""
    action = operation.spec.action
    resource = cluster.observed.resource
    if not {"id", "secretName"} <= operation.spec.arguments.keys():
        return failed(f"the operator creates this operation. To fix: run pgherd {action.lower()}")
    progress = _progress(cluster, operation)
    if progress.phase is not Phase.RUNNING or resource is None:
        return progress
    if _section(cluster, action) is None and not operation.step(END):
        progress = replace(progress, steps=(OperationStep(name=END), *progress.steps))
    identifier = operation.spec.arguments["id"]
    name = TRANSFER_ID.format(action.lower())
    if identifier.startswith(transfer_id(resource.metadata.uid, action)) and (
        resource.metadata.annotations.get(name) != identifier
    ):
        note = annotate_cluster(cluster.observed, {name: identifier}, f"the {action.lower()} has begun")
        progress = replace(progress, act=(*progress.act, note) if progress.harmless else (note, *progress.act))
    return progress


def _progress(cluster: Cluster, operation: PostgresOperation) -> Progress:
    action = operation.spec.action
    arguments = operation.spec.arguments
    section = _own_section(cluster, operation)
    has_begun = operation.status.phase == Phase.RUNNING
    if not has_begun and (section is None or _is_completed(cluster, action)):
        return failed("cancelled before it began")
    for other in cluster.observed.operations or ():
        if not has_begun and other.is_running and other.kind.breaks_transfers:
            return pending(f"waits for {other.metadata.name}")
    leader = cluster.observed.leader
    if leader is None or not leader.is_healthy:
        return _running("waiting for a healthy primary") if has_begun else pending("there is no healthy primary")
    request = current_request(operation, section, _annotations(cluster))
    report = job_report(leader.annotations, TRANSFER, request.token)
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
            moves_writes=request.stage == (Stage.BACK if has_switched(operation) else Stage.SWITCH),
        )
        return Progress(Phase.RUNNING, report.message if report else f"starting in {leader.name}", act=(run,))
    is_new = report.phase in STEPS and operation.step(report.phase) is None
    return _running(_message(report, request), *([OperationStep(name=str(report.phase))] if is_new else []))


def _message(report: Report, request: TransferRequest) -> str:
    """Add to the report what users of the manifest see nowhere else."""
    direction = request.direction
    sentences = [report.message]
    result = report.result_as(TransferResult)
    if moved := result.moved:
        for name in (entry.partition("=")[0] for entry in request.databases):
            if name not in moved:
                fix = f"finish this {direction}, then start another"
                sentences.append(f"Database {name} is not moved, because it was added after the switch. To fix: {fix}")
    elif open_ := unaccepted(result.differences, request.accepted):
        named = [f"{one.id} ({one.object}: {one.what})" for one in open_[:NAMED]]
        if more := max(result.unaccepted, len(open_)) - len(named):
            named.append(f"and {more} more")
        sentences.append(f"Fix these differences, or add their ids to spec.{direction}.accepted: {'; '.join(named)}")
    return ". ".join(sentences)


def has_switched(operation: PostgresOperation) -> bool:
    """True if the writes and the applications' Secrets have moved to the target."""
    return _ends_switched(operation.status.steps)


def _ends_switched(steps: Iterable[OperationStep]) -> bool:
    return [step.name for step in steps if step.name in (SWITCHED, BACK)][-1:] == [SWITCHED]


def has_returned(operation: PostgresOperation) -> bool:
    """True if the writes had moved, and are at the source again."""
    return operation.step(SWITCHED) is not None and not has_switched(operation)


def _is_cancellation(cluster: Cluster, operation: PostgresOperation) -> bool:
    """True if the section was removed while the status showed the writes at the source."""
    before_removal = takewhile(lambda step: step.name != END, operation.status.steps)
    return _own_section(cluster, operation) is None and not _ends_switched(before_removal)


def unfinished(observed: Observed) -> list[PostgresOperation]:
    return [one for one in observed.operations or () if one.spec.action in ACTIONS and not one.is_finished]


def before_deletion(observed: Observed) -> Iterator[Step]:
    """Free the other server, whose disk an abandoned slot would fill.

    The operation is deleted in the same pass, so this is tried once, and an unreachable server cannot block a deletion.
    """
    running = [instance for instance in (observed.leader, *observed.instances) if instance and instance.running]
    for operation in unfinished(observed):
        action = operation.spec.action
        arguments = operation.spec.arguments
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
    moved = report.result_as(TransferResult).moved
    redirect = RedirectSecrets(
        reason=report.message,
        namespace=operation.metadata.namespace,
        cluster=cluster.observed.key.name,
        secret=secret,
        direction=operation.spec.action.lower(),
        moved=moved,
    )
    if ended := _ended(cluster, operation, report):
        if moved and not has_switched(operation):
            # The steps must show where the writes are, also if only the last report tells.
            return Progress(Phase.RUNNING, report.message, (OperationStep(name=SWITCHED),), (redirect,), harmless=True)
        return replace(ended, act=(replace(redirect, is_last=True), *ended.act), harmless=True)
    # An old report may be from an earlier time as the leader.
    if moved is not None and not is_silent(cluster, report) and bool(moved) != has_switched(operation):
        step = OperationStep(name=SWITCHED if moved else BACK)
        return replace(_running(report.message, step), act=(redirect,), harmless=True)
    return None


def _ended(cluster: Cluster, operation: PostgresOperation, report: Report) -> Progress | None:
    direction = operation.spec.action.lower()
    section = _own_section(cluster, operation)
    notes: dict[str, str | None] = {}
    if report.phase is JobPhase.DONE:
        progress = succeeded(report.message)
        if section is not None:
            notes = {
                TRANSFER_COMPLETED.format(direction): operation.metadata.name,
                TRANSFER_MOVED.format(direction): _subject(section),
            }
    elif (
        report.phase is JobPhase.CANCELLED
        and report.result_as(TransferResult).moved is None
        and operation.step(SWITCHED)
    ):
        # A previous worker cleaned up, and was replaced before its report arrived.
        progress = succeeded("complete" if has_switched(operation) else "returned to the source")
    elif report.phase is JobPhase.CANCELLED:
        progress = failed(report.message)
    elif report.phase is JobPhase.UNSTARTED and section is None and _has_done_nothing(operation):
        progress = failed("cancelled before it began")
    else:
        return None
    if progress.phase is Phase.SUCCEEDED and _is_cancellation(cluster, operation) and not has_returned(operation):
        progress = replace(progress, message=f"{TOO_LATE}: {progress.message}")
    obsolete = (name.format(direction) for name in (TRANSFER_ID, TRANSFER_ABANDONED))
    notes |= {name: None for name in obsolete if name in _annotations(cluster)}
    return replace(progress, act=(annotate_cluster(cluster.observed, notes, report.message),) if notes else ())


def _has_done_nothing(operation: PostgresOperation) -> bool:
    return all(step.name == END for step in operation.status.steps)


def _running(message: str, *steps: OperationStep) -> Progress:
    """The cluster itself is not changing, so it does not wait. The controller polls for a silent worker."""
    return Progress(Phase.RUNNING, message, steps, recheck=False)


def _section(cluster: Cluster, action: str) -> Transfer | None:
    spec = cluster.postgresql.spec
    return spec.import_ if action == "Import" else spec.export


def _own_section(cluster: Cluster, operation: PostgresOperation) -> Transfer | None:
    return None if operation.step(END) else _section(cluster, operation.spec.action)


def _is_completed(cluster: Cluster, action: str) -> bool:
    return TRANSFER_COMPLETED.format(action.lower()) in _annotations(cluster)


def _annotations(cluster: Cluster) -> Mapping[str, str]:
    resource = cluster.observed.resource
    return resource.metadata.annotations if resource is not None else {}


def _subject(section: Transfer) -> str:
    return _digest(json.dumps([section.secret_name, sorted(section.databases or ())]))[:16]


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()
