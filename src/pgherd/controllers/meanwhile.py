"""Keeps a cluster's status moving while its pass runs a slow step.

A step can wait for minutes, for example for a server while the poolers hold the clients. Next to it, a task observes
and plans every few seconds. It writes the status, answers operations, and gives the step up if that waits in vain.

Invariants:

* The task runs no step of its plans, so only one step acts at a time (:mod:`pgherd.plan.meanwhile`).
* The step never waits for the task, so the pause of clients is as short as without it.
* A status is never followed by one from an older observation.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace

import msgspec

from pgherd.act.clients import Clients
from pgherd.act.executor import act
from pgherd.act.objects import patch_object
from pgherd.act.outcome import Outcome
from pgherd.act.running_step import RunningStep
from pgherd.controllers.report import Reporter
from pgherd.errors import NotLeading, PgherdError
from pgherd.lanes import computed
from pgherd.plan.meanwhile import SlowStep, answers, why_give_up, with_step
from pgherd.plan.steps import Step
from pgherd.planning.passes import PlannedPass

logger = logging.getLogger(__name__)

SLOW = 5.0
"""Seconds for which a pass acts before the first observation. A usual switchover has ended by then."""
INTERVAL = 2.0
"""Seconds between the later observations."""


@dataclass
class Meanwhile:
    """Runs the plan of one pass. ``plan_again`` observes and plans; it returns None if there is nothing to report."""

    planned: PlannedPass
    clients: Clients
    reporter: Reporter
    plan_again: Callable[[], Awaitable[PlannedPass | None]]
    _running: RunningStep = field(default_factory=RunningStep)
    _begun: Step | None = None
    _reported: PlannedPass | None = None
    _writing: asyncio.Lock = field(default_factory=asyncio.Lock)

    @property
    def latest(self) -> PlannedPass:
        """The newest observation and its plan, from which the pass must derive its own status."""
        return self._reported or self.planned

    async def act(self) -> Outcome:
        """Run all steps. Raises only NotLeading and CancelledError."""
        watching = asyncio.create_task(self._watch())
        try:
            clients = replace(self.clients, running=self._running)
            outcome = await act(self.planned.plan, clients, self.planned.target, self._announce)
            # The API server could apply a cancelled write after the next one.
            async with self._writing:
                return outcome
        finally:
            watching.cancel()

    def _announce(self, step: Step) -> None:
        self._begun = step
        self.reporter.announce(self.planned.observed, step)

    async def _watch(self) -> None:
        key = self.planned.observed.key
        await asyncio.sleep(SLOW)
        while True:
            try:
                await self._observe_and_report()
            except NotLeading:
                return  # the pass meets the Lease guard too
            except PgherdError as error:
                logger.info("%s: cannot update the status during a step: %s", key, error)
            except Exception:
                logger.exception("%s: unexpected failure while updating the status during a step", key)
            await asyncio.sleep(INTERVAL)

    async def _observe_and_report(self) -> None:
        if (step := self._begun) is None or (now := await self.plan_again()) is None:
            return
        slow = SlowStep(step, self.planned.plan, self.planned.observed)
        reason = await computed(why_give_up, slow, now.observed, now.plan)
        writes = await computed(list, answers(slow, now.observed, now.plan))
        async with self._writing:
            if reason and self._running.step is step:
                self._running.give_up(reason)
            try:
                await self._report(replace(now, plan=with_step(now.plan, step)))
            finally:
                for write in writes:
                    await patch_object(self.clients.kube, write)

    async def _report(self, now: PlannedPass) -> None:
        self._reported = now
        written, resource = await self.reporter.report_meanwhile(now), now.observed.resource
        if written is not None and resource is not None:
            resource = msgspec.structs.replace(resource, status=written.status)
            self._reported = replace(now, observed=replace(now.observed, resource=resource))
