"""Executors of the steps that belong to a ``PostgresOperation``."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from datetime import UTC, datetime

from pgherd.act import released_pods
from pgherd.act.clients import Clients
from pgherd.act.jobs import TIMEOUT
from pgherd.api.operation import Phase
from pgherd.errors import AlreadyExists, Conflict, JobError, NotFound, PatroniError
from pgherd.kube.client import Kube
from pgherd.kube.jobs import query
from pgherd.kube.resources import PODS, POSTGRES_OPERATIONS
from pgherd.plan.operations.steps import CreateOperation, ForOperation, RequestBackup
from pgherd.plan.steps import Step
from pgjobs import REQUEST_BACKUP, Request


async def create(kube: Kube, step: CreateOperation) -> None:
    """Create the operation. An existing one with this name serves the same purpose."""
    try:
        await kube.create(POSTGRES_OPERATIONS, step.manifest)
    except AlreadyExists:
        return


async def run_for(clients: Clients, step: ForOperation, run: Callable[[Step], Awaitable[None]]) -> None:
    """Run the step. If Patroni refuses, the operation fails but the cluster does not.

    Other errors propagate. The operation then stays open, and the next pass observes the result.
    """
    try:
        await run(step.step)
    except PatroniError as refusal:
        now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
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
            await released_pods.back_up_with_walg(kube, ref, step.request, TIMEOUT)
        else:
            await query(kube, ref, Request(kind=REQUEST_BACKUP, id=step.request))
    except JobError as error:
        raise PatroniError(f"{step.pod} cannot take a base backup: {error}") from None
