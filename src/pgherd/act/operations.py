"""Executors of the steps that belong to a ``PostgresOperation``."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from datetime import UTC, datetime

from pgherd.act import objects, spilo
from pgherd.act.clients import Clients
from pgherd.act.jobs import TIMEOUT
from pgherd.api.operation import Phase
from pgherd.errors import AlreadyExists, Conflict, Forbidden, JobError, NotFound, PatroniError
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.kube.client import Kube
from pgherd.kube.jobs import submit
from pgherd.kube.resources import PODS, POSTGRES_OPERATIONS
from pgherd.plan.operations.cancellation import release_operation
from pgherd.plan.operations.steps import CreateOperation, ForOperation, ProtectOperation, RequestBackup
from pgherd.plan.steps import Step
from pgjobs import REQUEST_BACKUP, Request
from pgjobs.queries import BackupArguments
from pgjobs.values import format_time

logger = logging.getLogger(__name__)


async def write(kube: Kube, step: CreateOperation | ProtectOperation) -> None:
    """Write the object of an operation."""
    await (_create(kube, step) if isinstance(step, CreateOperation) else _protect(kube, step))


async def _create(kube: Kube, step: CreateOperation) -> None:
    """Create the operation. An existing one with this name serves the same purpose."""
    try:
        await kube.create(POSTGRES_OPERATIONS, step.manifest)
    except AlreadyExists:
        return


async def _protect(kube: Kube, step: ProtectOperation) -> None:
    """Write the operation's finalizers, and then its status.

    Raises Conflict if the operation has changed, as it does when its deletion is requested.
    """
    ref, version = POSTGRES_OPERATIONS.at(step.namespace, step.name), step.resource_version
    with suppress(NotFound):
        try:
            protected = await kube.patch(ref, {"metadata": {"finalizers": list(step.finalizers)}}, version=version)
            version = protected.metadata.resource_version
        except Forbidden as refusal:
            logger.warning("%s cannot complete if it is deleted: %s. To fix: grant the chart's rules", ref, refusal)
        await kube.patch(ref, step.patch, subresource=step.subresource, version=version)


async def release_orphans(kube: Kube, operations: Iterable[PostgresOperation]) -> None:
    """Let deleted operations go whose cluster has no resource. No pass would, and their namespace would stay."""
    for operation in operations:
        if operation.metadata.deleting:
            for step in release_operation(operation, "its cluster is gone"):
                await objects.patch_object(kube, step)


async def run_for(clients: Clients, step: ForOperation, run: Callable[[Step], Awaitable[None]]) -> None:
    """Run the step. If Patroni refuses, the operation fails but the cluster does not.

    Other errors propagate. The operation then stays open, and the next pass observes the result.
    """
    try:
        await run(step.step)
    except PatroniError as refusal:
        if step.is_retried:
            raise
        now = format_time(datetime.now(UTC))
        status = {"phase": str(Phase.FAILED), "message": str(refusal), "completionTime": now}
        try:
            ref = POSTGRES_OPERATIONS.at(step.namespace, step.operation)
            await clients.kube.patch(ref, {"status": status}, subresource="status")
        except NotFound:
            return


async def request_backup(kube: Kube, step: RequestBackup) -> None:
    """Request a base backup. Raises Conflict if the pod was replaced, and PatroniError if it refuses."""
    ref = PODS.at(step.namespace, step.pod)
    pod = await kube.get(ref)
    if pod.metadata.uid != step.uid:
        raise Conflict(f"Pod {step.namespace}/{step.pod} was replaced; the next pass retries", code=409)
    try:
        if step.with_walg:
            await spilo.back_up_with_walg(kube, ref, step.request, TIMEOUT)
        else:
            await submit(kube, ref, Request.of(REQUEST_BACKUP, BackupArguments(keep=step.keep), id=step.request))
    except JobError as error:
        raise PatroniError(f"{step.pod} cannot take a base backup: {error}") from None
