"""Reads an import or export from the manifest, the operation and the primary's pod. No Secret is read."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field

from pgherd.client.manifests.edit import ManifestEdit
from pgherd.client.objects import Object
from pgherd.client.operations import requests
from pgherd.client.session import ReadingSession
from pgherd.client.transfers.section import Section
from pgherd.client.transfers.validation import parsed
from pgherd.client.views.members import read_members
from pgherd.client.views.overview import find
from pgherd.client.waiting import attempts
from pgherd.errors import Overloaded, PgherdError, Unreachable
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.reports.jobs import job_report
from pgherd.plan.operations import transfer
from pgjobs import TRANSFER, Phase, Report
from pgjobs.keys import TRANSFER_COMPLETED
from pgjobs.transfer import Stage, TransferRequest, TransferResult

Say = Callable[[str], None]
PAUSE = 0.5
"""Seconds between two readings."""
SHORT_PAUSE = 0.1
"""Seconds between two readings while clients cannot write."""
TAKEN_UP_WITHIN = 60.0
PER_USER = 0.1
"""Further seconds for each user, whose Secret the operator may create first."""
NEEDS_USER = (Phase.BLOCKED, Phase.PAUSED, Phase.REFUSED, Phase.UNSTARTED)


@dataclass(frozen=True)
class State:
    """One observation of an import or export.

    ``operation`` is the unfinished one. ``report`` is the leader's on ``request``, which has no URL.
    """

    resource: Object
    direction: str
    operation: PostgresOperation | None
    finished: tuple[PostgresOperation, ...]
    request: TransferRequest
    leader: str = ""
    report: Report | None = None
    edit: ManifestEdit | None = field(default=None, repr=False, compare=False)
    """The caller's own edit that has led to this state."""

    @property
    def name(self) -> str:
        return str(self.resource["metadata"]["name"])

    @property
    def command(self) -> str:
        return f"pgherd {self.direction} {self.name}"

    @property
    def own_secret(self) -> str:
        """Name of the Secret in which the command stores the URL."""
        return f"{self.name}-{self.direction}"

    @property
    def section(self) -> Section | None:
        section: Section | None = self.resource["spec"].get(self.direction)
        return section

    @property
    def stage(self) -> Stage:
        return self.request.stage

    @property
    def reported(self) -> TransferResult:
        """The facts in the report. Without a report, all are unknown."""
        return self.report.result_as(TransferResult) if self.report is not None else TransferResult()

    @property
    def phase(self) -> Phase | None:
        return self.report.phase if self.report is not None else None

    @property
    def is_redirected(self) -> bool:
        """True if the operator has pointed the applications' Secrets at the target."""
        return self.operation is not None and transfer.has_switched(self.operation)

    @property
    def is_switched(self) -> bool:
        return self.is_redirected or bool(self.reported.moved)

    @property
    def has_returned(self) -> bool:
        """True if ``back`` has returned the writes, and only the cleanup is left."""
        was_switched = self.operation is not None and self.operation.step(transfer.SWITCHED) is not None
        return self.stage == Stage.BACK and was_switched and not self.is_switched

    @property
    def is_ending(self) -> bool:
        """True while both servers are cleaned up after the section was removed."""
        return self.operation is not None and self.stage == Stage.END

    @property
    def is_complete(self) -> bool:
        """True if the section is left from a transfer that has ended."""
        annotations = self.resource["metadata"].get("annotations") or {}
        return self.operation is None and TRANSFER_COMPLETED.format(self.direction) in annotations


class Stopped(PgherdError):
    """The transfer needs the user. ``state`` has the report."""

    def __init__(self, message: str, state: State) -> None:
        super().__init__(message)
        self.state = state


async def read_state(session: ReadingSession, name: str, direction: str) -> State:
    """Read the manifest, the operation and the report.

    Raises PgherdError if the cluster does not exist, or if its section is invalid.
    """
    resource = await find(session, name)
    action = direction.capitalize()
    metadata = resource["metadata"]
    section = parsed(direction, resource["spec"].get(direction))
    annotations = metadata.get("annotations") or {}
    operations = [
        one
        for one in await requests.of_cluster(session, name)
        if one.spec.action == action and "id" in one.spec.arguments
    ]
    finished = tuple(one for one in operations if one.is_finished)
    operation = next((one for one in operations if not one.is_finished), None)
    if operation is None:
        identifier = transfer.next_id(action, metadata["uid"], metadata.get("generation", 0), annotations, finished)
        return State(resource, direction, None, finished, transfer.request_of(action, identifier, section))
    request = transfer.current_request(operation, section, annotations)
    members = await read_members(session, name, ask_patroni=False)
    leader = members.leader.name if members.leader else ""
    reports = (
        job_report(pod.metadata.annotations, TRANSFER, request.token)
        for pod in members.pods
        if pod.metadata.name == leader
    )
    return State(resource, direction, operation, finished, request, leader, next(reports, None))


class Watch:
    """Follows one operation from ``state``, and passes each new message of a working transfer to ``say``.

    ``seen`` is called with each state and the time of the event loop at which the previous reading began.
    """

    def __init__(
        self, session: ReadingSession, state: State, say: Say, seen: Callable[[State, float], None] | None = None
    ) -> None:
        self._session = session
        self._say = say
        self._seen = seen
        self._operation = state.operation
        self._message = ""
        self._edit = state.edit
        self._read_at = asyncio.get_running_loop().time()
        self.state = state
        requested = state.operation.spec.arguments if state.operation is not None else state.section
        self.secret_name = str((requested or {}).get("secretName", ""))

    @property
    def result(self) -> PostgresOperation | None:
        """The operation once it has ended."""
        uid = self._operation.metadata.uid if self._operation is not None else ""
        return next((one for one in self.state.finished if one.metadata.uid == uid), None)

    def follow(self, written: State) -> State:
        """Let the next waits end if a tool takes back the edit that has led to this state."""
        self._edit = written.edit
        return written

    def _require_edit(self, state: State) -> None:
        """Raise PgherdError if this command's edit was undone.

        Other users' requests have their own messages. A switch that has begun may complete anyway.
        """
        if self._edit is not None and self._edit.warning:
            try:
                self._edit.require_in(state.resource)
            except PgherdError as error:
                raise PgherdError(
                    f"{error}\nIt may have taken effect before that. To see it: {state.command}"
                ) from None

    async def until(self, is_reached: Callable[[State], bool]) -> State:
        """Return the first new state that is reached or has no operation. Errors of the API server are retried."""
        while True:
            began = asyncio.get_running_loop().time()
            with suppress(Unreachable, Overloaded):
                state = self.state = await read_state(self._session, self.state.name, self.state.direction)
                self._operation = self._operation or state.operation
                if self._seen is not None:
                    self._seen(state, self._read_at)
                self._read_at = began
                self._require_edit(state)
                if state.operation is None or self.result is not None or is_reached(state):
                    return state
                self._show(state.report, state.operation)
            is_urgent = self.state.phase is Phase.SWITCH or self.state.is_switched != self.state.is_redirected
            await asyncio.sleep(SHORT_PAUSE if is_urgent else PAUSE)

    async def until_begun(self) -> None:
        """Wait for the operation of a new section. Raises PgherdError if no operator creates it."""
        if self._operation is not None:
            return
        known = {one.metadata.uid for one in self.state.finished}
        users = len(self.state.resource["spec"].get("users") or ())
        async for _ in attempts(TAKEN_UP_WITHIN + users * PER_USER, PAUSE):
            state = await self.until(lambda _: True)
            self._operation = self._operation or next((o for o in state.finished if o.metadata.uid not in known), None)
            if self._operation is not None:
                return
        fix = f"pgherd status {self.state.name} shows why, and {self.state.command} --cancel withdraws it"
        raise PgherdError(f"no operator has started the {self.state.direction}. To fix: {fix}")

    async def until_phase(self, *goals: Phase) -> State:
        """Wait for one of the phases or the end. Raises Stopped if the user is needed, or has changed the stage."""
        stage = (await self.until(lambda _: True)).stage

        def is_reached(state: State) -> bool:
            if state.phase in goals and (state.phase is not Phase.SWITCHED or state.is_redirected):
                return True
            if state.report is not None and state.phase in NEEDS_USER:
                raise Stopped(state.report.message, state)
            # A confirmation does not undo the switch that the caller waits for.
            if state.stage != stage and stage in (Stage.SWITCH, Stage.BACK) and state.stage != Stage.END:
                raise PgherdError(f"another request has replaced --{stage}. To see it: {state.command}")
            return False

        return await self.until(is_reached)

    def _show(self, report: Report | None, operation: PostgresOperation) -> None:
        if report is not None:
            message = "" if report.phase.is_final or report.phase is Phase.SWITCHED else report.message
        else:
            message = "" if self.state.leader and operation.is_running else operation.status.message
        if message and message != self._message:
            self._message = message
            self._say(message)
