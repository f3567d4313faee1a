"""``pgherd migrate``: runs a migration tool on the real cluster, under a guard in the primary's pod."""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import Awaitable
from dataclasses import dataclass
from pathlib import Path

import msgspec

from pgherd.cli import output
from pgherd.cli.actions.operations import TAKEN_UP_WITHIN
from pgherd.cli.invocation import Invocation
from pgherd.cli.migration import neighbour
from pgherd.cli.migration.commits.ledger import Ledger
from pgherd.cli.migration.retries import (
    Attempt,
    Outcome,
    danger_of,
    gave_up_waiting,
    never_connected,
    outcome_of,
    pause_after,
    stopped_repetition,
)
from pgherd.cli.migration.tunnel import Tool, Tunnel, open_tunnel
from pgherd.cli.polling import cancel_at_sigterm
from pgherd.client.author import author_of
from pgherd.client.operations import requests
from pgherd.client.session import Session
from pgherd.client.views.members import read_members
from pgherd.client.views.overview import find
from pgherd.errors import JobError, Overloaded, PgherdError, UnknownJob, Unreachable
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.kube.conversation import Conversation, conversation
from pgherd.kube.resources import PODS, POSTGRES_OPERATIONS
from pgherd.plan.operations.migrate import GUARD
from pgherd.plan.operations.pod_job import job_id
from pgjobs import MIGRATE, Request
from pgjobs.migration import FINISH, POLL, SETTLE, GuardArguments, GuardStatus, MigrationSettings

GUARD_INTERVAL = 0.25
"""Seconds between two requests to the guard."""
CLUSTER_INTERVAL = 3.0
"""Seconds between two readings of the members and the operation."""
RECORDED_WITHIN = 20.0
INTERRUPTED = "interrupted; the open transaction is rolled back"


@dataclass(frozen=True)
class MigrateOptions:
    """The command's options. ``retry`` is None unless the user has decided. ``before_retry`` is a shell command."""

    settings: MigrationSettings
    retry: bool | None = None
    before_retry: str = ""


async def migrate(invocation: Invocation, name: str, options: MigrateOptions, tool: Tool) -> Outcome:
    """Run the tool until it succeeds or must give up. Raises PgherdError if the guard cannot run."""
    cancel_at_sigterm()
    async with invocation.session() as session:
        if (await find(session, name))["spec"].get("standby"):
            raise PgherdError(f"{name} is a standby cluster. To fix: migrate its source")
        arguments = {"database": options.settings.database, "author": await author_of(session), **tool.identity()}
        manifest = await requests.operation_manifest(session, name, "Migrate", arguments)
        manifest["spec"]["startingDeadlineSeconds"] = max(60, math.ceil(options.settings.timeout))
        operation = await requests.request(session, name, manifest)
        try:
            operation = await _await_start(session, operation)
            outcome = await _run_guarded(session, operation, options, tool)
        except BaseException as error:
            # No guard will report, and the operation would hold up others.
            if not operation.is_running or isinstance(error, UnknownJob):
                with contextlib.suppress(PgherdError):
                    await session.kube.delete(POSTGRES_OPERATIONS.at(session.namespace, operation.metadata.name))
            raise
        with contextlib.suppress(PgherdError, TimeoutError):
            async with asyncio.timeout(RECORDED_WITHIN):
                async for _ in requests.progress(session, operation):
                    await asyncio.sleep(GUARD_INTERVAL)
        return outcome


async def serve(invocation: Invocation, name: str, options: MigrateOptions, folder: Path) -> None:
    """Guard each migration that a neighbour starts, until the pod stops."""
    cancel_at_sigterm()
    with neighbour.offered(folder) as neighbours, contextlib.suppress(asyncio.CancelledError):
        while True:
            output.note(f"waiting until a container runs: sh {folder / 'run'} COMMAND")
            async with neighbours.next() as tool:
                try:
                    outcome = await migrate(invocation, name, options, tool)
                except PgherdError as error:
                    outcome = Outcome(1, str(error))
                output.note(outcome.message)
                tool.end(outcome.status, outcome.message)


async def _await_start(session: Session, operation: PostgresOperation) -> PostgresOperation:
    """Return the operation once the operator lets the guard start. Raises PgherdError if it does not."""
    loop = asyncio.get_running_loop()
    last_message = ""
    began = loop.time()
    async for current in requests.progress(session, operation):
        if current.is_running and current.step(GUARD):
            return current
        waited = loop.time() - began
        message = current.status.message
        if not current.status.phase and waited > TAKEN_UP_WITHIN:
            message = "no operator has picked it up yet. To fix: pgherd doctor"
        if current.is_finished or waited > (operation.spec.starting_deadline_seconds or 0) + CLUSTER_INTERVAL:
            raise PgherdError(f"the migration did not begin: {message}")
        if message != last_message:
            output.note(f"  {message}")
            last_message = message
        await asyncio.sleep(GUARD_INTERVAL)
    raise AssertionError("a finished operation raises an error")


async def _run_guarded(session: Session, operation: PostgresOperation, options: MigrateOptions, tool: Tool) -> Outcome:
    """Start the guard, run the attempts, and tell the guard their outcome."""
    begun = operation.step(GUARD)
    assert begun is not None
    pod = PODS.at(session.namespace, begun.before["member"])
    first = Request(kind=MIGRATE, id=job_id(operation))
    async with (
        conversation(session.kube, pod) as guard,
        open_tunnel(session, pod, guard, first, options.settings) as tunnel,
    ):
        run = _GuardedRun(session, operation, guard, tunnel, options)
        await run.read_cluster()
        following = asyncio.create_task(run.follow_cluster())
        try:
            outcome = await run.repeat(tool)
        except (JobError, Unreachable) as error:
            fix = f"see pgherd status {operation.spec.cluster}, check what was committed, and run it again"
            raise PgherdError(f"the migration was stopped, because its guard is gone: {error}. To fix: {fix}") from None
        except PgherdError as error:
            outcome = Outcome(1, str(error))
        except asyncio.CancelledError:
            await tunnel.disconnect()
            output.note(f"pgherd: {INTERRUPTED}. {tool.aftermath(tunnel)}", style="yellow")
            raise
        finally:
            following.cancel()
        if tunnel.connections:
            await tunnel.disconnect()
            outcome = tool.aftermath(tunnel).added_to(outcome)
        with contextlib.suppress(JobError, Unreachable):  # the operator cleans up then
            await run.finish(outcome)
        return outcome


class _GuardedRun:
    """The attempts of one migration. Each question to the guard also shows it that this program is alive."""

    def __init__(
        self,
        session: Session,
        operation: PostgresOperation,
        guard: Conversation,
        tunnel: Tunnel,
        options: MigrateOptions,
    ) -> None:
        self._session = session
        self._operation = operation
        self._guard = guard
        self._tunnel = tunnel
        self._options = options
        self._guard_status = GuardStatus()
        self._replicas: dict[str, str] = {}
        self._stop_reason = ""
        self._message = f"migrating the database {options.settings.database}"
        self._clock = asyncio.get_running_loop().time
        self._deadline = self._clock() + options.settings.timeout

    async def repeat(self, tool: Tool) -> Outcome:
        """Run the tool until it succeeds, or until another attempt would be unsafe or useless."""
        options = self._options
        has_input = tool.has_input()
        retry = True if options.before_retry and options.retry is None else options.retry
        attempts: list[Attempt] = []
        while True:
            pause = pause_after(len(attempts), options.settings.max_wait) if attempts else 0
            if obstacle := await self._wait_until_clear(pause):
                return gave_up_waiting(obstacle)
            earlier_stalls = len(self._guard_status.stalls)
            self._message = f"attempt {len(attempts) + 1} is running"
            if attempts and options.before_retry:
                status = await self._run_while_guarded(tool.run_shell(options.before_retry, self._tunnel))
                if status:
                    return Outcome(1, "the command of --before-retry has failed")
            # The commits matter only if the user has left the decision to pgherd.
            ledger = Ledger(previous=self._tunnel.ledger) if retry is None else None
            status = await self._attempt(tool, ledger)
            if not self._tunnel.connections:
                return never_connected(status)
            if ledger and ledger.repetition:
                return stopped_repetition(ledger.repetition)
            committed = tool.danger(self._tunnel) or self._tunnel.lasting_danger
            danger = danger_of(committed, retry=retry, has_input=has_input)
            attempts.append(Attempt(status, self._guard_status.stalls[earlier_stalls:], danger))
            if outcome := outcome_of(attempts, is_late=self._clock() > self._deadline):
                return outcome

    async def finish(self, outcome: Outcome) -> None:
        """Let the guard clean up, and report the outcome to the operator."""
        self._message = outcome.message
        await self._ask(FINISH, succeeded=outcome.status == 0)

    async def read_cluster(self) -> None:
        """Read which replicas need protection, and whether the operation still runs."""
        members = await read_members(self._session, self._operation.spec.cluster, ask_patroni=False)
        self._replicas = {
            row.name: row.address for row in members.rows if row.address and row.healthy and not row.leads
        }
        ref = POSTGRES_OPERATIONS.at(self._session.namespace, self._operation.metadata.name)
        if (current := await self._session.kube.find(ref)) is None:
            self._stop_reason = "its PostgresOperation was deleted"
        elif not current.is_running:
            self._stop_reason = f"its PostgresOperation has ended: {current.status.message}"

    async def follow_cluster(self) -> None:
        while True:
            await asyncio.sleep(CLUSTER_INTERVAL)
            with contextlib.suppress(Unreachable, Overloaded):
                await self.read_cluster()

    async def _attempt(self, tool: Tool, ledger: Ledger | None) -> int:
        """Run the tool once, clean up after it, and return its exit status."""
        self._tunnel.ledger = ledger
        status = await self._run_while_guarded(tool.run(self._tunnel))
        await self._settle()
        await self._tunnel.disconnect()
        return status

    async def _ask(self, kind: str = POLL, *, succeeded: bool = False) -> None:
        """Send a request to the guard, and print its new warnings. Raises PgherdError if the migration must stop."""
        arguments = GuardArguments(message=self._message, replicas=self._replicas, succeeded=succeeded)
        answer = await self._guard.ask(Request.of(kind, arguments))
        status = msgspec.convert(answer, GuardStatus)
        new_stalls = status.stalls[len(self._guard_status.stalls) :]
        new_notes = status.notes[len(self._guard_status.notes) :]
        self._guard_status = status
        for warning in (*new_stalls, *new_notes):
            output.note(f"pgherd: {warning}", style="yellow")
        if self._stop_reason and kind != FINISH:
            raise PgherdError(f"the migration was stopped, because {self._stop_reason}")

    async def _run_while_guarded(self, work: Awaitable[int]) -> int:
        """Return the exit status of the work. Cancel it if the guard fails."""
        task = asyncio.ensure_future(work)
        try:
            while not (await asyncio.wait([task], timeout=GUARD_INTERVAL))[0]:
                await self._ask()
            return task.result()
        finally:
            task.cancel()
            await asyncio.wait([task])

    async def _settle(self) -> None:
        """Wait until the guard has ended the tool's sessions, and dropped its invalid indexes."""
        await self._ask(SETTLE)
        while self._guard_status.is_settling:
            await asyncio.sleep(GUARD_INTERVAL / 5)
            await self._ask()

    async def _wait_until_clear(self, pause: float) -> str:
        """Wait for the pause, and until the guard sees no obstacle. Return an obstacle that outlasts the deadline."""
        earliest = self._clock() + pause
        await self._ask()
        while (obstacle := self._guard_status.obstacle) or self._clock() < earliest:
            if obstacle and pause and self._clock() > self._deadline:
                return obstacle
            if obstacle and pause and self._message != (message := f"waiting for {obstacle}"):
                output.note(f"pgherd: {message}")
                self._message = message
            await asyncio.sleep(GUARD_INTERVAL)
            await self._ask()
        return ""
