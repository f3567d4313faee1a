"""Steps that switch a cluster to other data while the poolers hold the clients."""

from __future__ import annotations

import asyncio
import contextlib
from contextlib import AbstractAsyncContextManager
from dataclasses import replace

from pgherd.act import jobs, objects, poolers
from pgherd.act.waiting import STOPS_WITHIN, becomes_silent, becomes_true
from pgherd.errors import Fenced, JobError, PatroniError, PgherdError, Unreachable
from pgherd.facts.jobs import job_report
from pgherd.kube.client import Kube
from pgherd.kube.resources import PODS
from pgherd.patroni.client import Members
from pgherd.plan.operations.steps import ExchangeData, NameData, TakeOver
from pgjobs import NAME_DATA, ROLLBACK, UPGRADE, Goal, Phase, Request
from pgjobs.cutover import NameDataArguments

NOTHING = {"pgherd": None}
"""A no-op configuration patch, which makes a member read the DCS immediately."""
READY_WITHIN = 60.0
"""Seconds after which a step continues without the poolers."""


async def take_over(kube: Kube, patroni: Members, step: TakeOver, gate: AbstractAsyncContextManager[None]) -> None:
    """Prepare the cutover, then pause clients in ``gate`` until the other version runs. Raises as :func:`jobs.run`."""
    # A rollback that was submitted earlier is still running.
    is_running = await jobs.run(kube, step) or step.request.kind == ROLLBACK
    if is_running and await becomes_true(READY_WITHIN, lambda: _is_about_to_stop(kube, step)):
        await exchange(kube, patroni, step, gate)


async def exchange(
    kube: Kube, patroni: Members, step: TakeOver | ExchangeData, gate: AbstractAsyncContextManager[None]
) -> None:
    """Pause clients, then release the pod that is waiting for this. Raises as :func:`jobs.run`."""
    async with gate:
        await jobs.run(kube, replace(step, request=Request(kind=UPGRADE, id=step.request.id, goal=Goal.SWITCH)))
        await _wait_for_stop(kube, patroni, step)


async def _wait_for_stop(kube: Kube, patroni: Members, step: TakeOver | ExchangeData) -> None:
    """Wait through the old server's last checkpoint, unless the job has failed or moved on."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(poolers.LONG):
            while not await becomes_silent(patroni, step.address, STOPS_WITHIN):
                if not await _is_about_to_stop(kube, step):
                    return


async def name_data(kube: Kube, patroni: Members, step: NameData, gate: AbstractAsyncContextManager[None]) -> None:
    """Publish which data to use, with clients paused. Members are woken because they poll only every 10 s."""
    async with gate:
        await (objects.patch_object(kube, step) if step.writers is None else _name_in_etcd(kube, step))
        for address in step.addresses:
            with contextlib.suppress(PatroniError, Unreachable):
                await patroni.at(address).patch_config(NOTHING)
        if step.addresses:
            await becomes_silent(patroni, step.addresses[0], STOPS_WITHIN)


async def _name_in_etcd(kube: Kube, step: NameData) -> None:
    """Try each pod in turn, and raise the last error."""
    identifier = step.patch["metadata"]["annotations"]["initialize"]
    request = Request.of(NAME_DATA, NameDataArguments(identifier=identifier))
    failure = PgherdError(f"{step.describe()}: no member runs that could write to etcd")
    for member in step.writers or ():
        try:
            await jobs.submit(kube, PODS.at(step.namespace, member), request)
        except Fenced:
            raise
        except PgherdError as error:
            failure = JobError(f"{step.describe()}: {error}") if isinstance(error, JobError) else error
        else:
            return
    raise failure


async def _is_about_to_stop(kube: Kube, step: TakeOver | ExchangeData) -> bool:
    pod = await kube.get(PODS.at(step.namespace, step.member))
    report = job_report(pod.metadata.annotations, UPGRADE, step.request.id)
    return report is not None and report.phase is Phase.STOP
