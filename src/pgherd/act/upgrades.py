"""Steps that switch a cluster to other data while the poolers hold the clients."""

from __future__ import annotations

import contextlib
from dataclasses import replace
from functools import partial

from pgherd.act import jobs, objects
from pgherd.act.poolers import PauseFor, Replacement
from pgherd.act.waiting import becomes_true, note_server, other_data_has_stopped
from pgherd.errors import JobError, NotLeading, PatroniError, PgherdError, Unreachable
from pgherd.facts.reports.jobs import job_report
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


async def take_over(kube: Kube, patroni: Members, step: TakeOver, pause: PauseFor) -> None:
    """Prepare the cutover, then pause clients until the other version runs. Raises as :func:`jobs.run`."""

    async def has_prepared() -> bool:
        return await _job_phase(kube, step) in (Phase.STOP, Phase.FAILED, Phase.DONE)

    # A rollback that was submitted earlier is still running.
    is_running = await jobs.run(kube, step) or step.request.kind == ROLLBACK
    if is_running and await becomes_true(READY_WITHIN, has_prepared):
        await exchange(kube, patroni, step, pause)


async def exchange(kube: Kube, patroni: Members, step: TakeOver | ExchangeData, pause: PauseFor) -> None:
    """Pause clients, then release the pod that is waiting for this. Raises as :func:`jobs.run`."""

    async def has_ended() -> bool:
        return await _job_phase(kube, step) not in (Phase.STOP, Phase.RUN)

    has_stopped = await note_server(patroni, step.address)
    # With a stale plan, the poolers would take the new server for the old one.
    if await _job_phase(kube, step) is Phase.STOP:
        async with pause(Replacement(has_stopped, has_ended)):
            await jobs.run(kube, replace(step, request=Request(kind=UPGRADE, id=step.request.id, goal=Goal.SWITCH)))


async def name_data(kube: Kube, patroni: Members, step: NameData, pause: PauseFor) -> None:
    """Publish which data to use, with clients paused. Members are woken because they poll only every 10 s."""
    identifier = step.identifier
    has_stopped = partial(other_data_has_stopped, patroni, step.addresses, identifier)
    async with pause(Replacement(has_stopped, until=identifier)):
        await (objects.patch_object(kube, step) if step.writers is None else _name_in_etcd(kube, step, identifier))
        for address in step.addresses:
            with contextlib.suppress(PatroniError, Unreachable):
                await patroni.at(address).patch_config(NOTHING)


async def _name_in_etcd(kube: Kube, step: NameData, identifier: str) -> None:
    """Try each pod in turn, and raise the last error."""
    request = Request.of(NAME_DATA, NameDataArguments(identifier=identifier))
    failure = PgherdError(f"{step.describe()}: no member runs that could write to etcd")
    for member in step.writers or ():
        try:
            await jobs.submit(kube, PODS.at(step.namespace, member), request)
        except NotLeading:
            raise
        except PgherdError as error:
            failure = JobError(f"{step.describe()}: {error}") if isinstance(error, JobError) else error
        else:
            return
    raise failure


async def _job_phase(kube: Kube, step: TakeOver | ExchangeData) -> Phase | None:
    pod = await kube.get(PODS.at(step.namespace, step.member))
    report = job_report(pod.metadata.annotations, UPGRADE, step.request.id)
    return report.phase if report is not None else None
