"""Answers ``pgherd migrate`` and ``pgherd rehearse`` (:mod:`pgjobs.migration`).

Invariant: the tool has no session without a guard. If the caller goes away, the conversation removes the role. If
this process is killed, a second one does. If the pod is lost, the operator sends :func:`end` to the new primary.
"""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Callable, Iterator

from pgherd_instance.jobs.migration import login
from pgherd_instance.jobs.migration.failures import as_instance_error
from pgherd_instance.jobs.migration.guarded_login import GuardedLogin
from pgherd_instance.jobs.migration.observed_login import ObservedLogin
from pgherd_instance.jobs.runner import Conversation, Job
from pgherd_instance.postgres import connection
from pgherd_instance.system.errors import InstanceError
from pgjobs import Phase, Request
from pgjobs.migration import (
    FINISH,
    SETTLE,
    GuardArguments,
    GuardStatus,
    MigrationResult,
    MigrationSettings,
    role_of,
)

MAX_REPORTED_STALLS = 20


class _Reporter:
    """Reports a migration to the operator. It counts as failed unless the command line reports its success."""

    def __init__(self, job: Job) -> None:
        self._job = job
        self._result = MigrationResult()
        self._final_phase = Phase.FAILED
        self._final_message = "the command line is gone; the migration was stopped"

    def record_stalls(self, status: GuardStatus) -> None:
        stalls = [str(stall) for stall in status.stalls[:MAX_REPORTED_STALLS]]
        self._result = MigrationResult(stalls=stalls, waited=status.waited)

    def record_outcome(self, arguments: GuardArguments) -> None:
        self._final_phase = Phase.DONE if arguments.succeeded else Phase.FAILED
        self._final_message = arguments.message

    @contextlib.contextmanager
    def recording_failure(self) -> Iterator[None]:
        """Make a failure of the block the final message, and raise it as an InstanceError."""
        try:
            with as_instance_error():
                yield
        except InstanceError as error:
            self._final_message = str(error)
            raise

    def report_progress(self, message: str) -> None:
        self._job.say(Phase.START, message, self._result)

    def report_end(self) -> None:
        self._job.say(self._final_phase, self._final_message, self._result)


@contextlib.contextmanager
def migration(request: Request) -> Iterator[Conversation]:
    """Guard a migration, and report it to the operator."""
    server, user, settings = _read(request)
    with _watchdog(lambda: _clean_up_after_kill(request)), contextlib.ExitStack() as stack:
        job = Job(request)
        job.say(Phase.START, f"migrating the database {settings.database}")
        threading.Thread(target=job.beat, name="reports", daemon=True).start()
        reporter = _Reporter(job)
        stack.callback(reporter.report_end)
        with reporter.recording_failure():
            guarded = GuardedLogin(server, user, settings, stack)

        def answer(question: Request) -> GuardStatus:
            arguments = question.arguments_as(GuardArguments)
            with reporter.recording_failure():
                if arguments.replicas is not None:
                    guarded.replicas.follow(arguments.replicas)
                if question.kind == SETTLE:
                    guarded.settle()
                status = guarded.status()
            reporter.record_stalls(status)
            if question.kind == FINISH:
                reporter.record_outcome(arguments)
                stack.close()
                return guarded.status()  # with the notes of the clean-up
            reporter.report_progress(arguments.message)
            return status

        yield Conversation(guarded.login, answer)


@contextlib.contextmanager
def rehearsal(request: Request) -> Iterator[Conversation]:
    """Measure a migration. The caller has made sure that this is a temporary clone."""
    server, user, settings = _read(request)
    with contextlib.ExitStack() as stack:
        with as_instance_error():
            observed = ObservedLogin(server, user, settings, stack)
        yield Conversation(observed.login, observed.answer)


def end(request: Request) -> list[str]:
    """Remove what a migration may have left. That is nothing if its database does not exist."""
    server, user, settings = _read(request)
    with as_instance_error(), contextlib.closing(login.connect(connection.local(), user)) as postgres:
        found = postgres.execute("SELECT FROM pg_database WHERE datname = %s AND datallowconn", [settings.database])
        is_standby = postgres.execute("SELECT pg_is_in_recovery()").fetchall()[0][0]
        if is_standby:
            return []
        return login.remove(server if found.rowcount else connection.local(), user)


def _clean_up_after_kill(request: Request) -> None:
    server, user, _ = _read(request)
    login.remove(server, user)
    Job(request).say(Phase.FAILED, "its guard was killed; the migration was stopped")


def _read(request: Request) -> tuple[dict[str, str], str, MigrationSettings]:
    """Return the connection keywords, the temporary role and the settings of a request."""
    settings = request.arguments_as(MigrationSettings)
    return connection.local(settings.database), role_of(request.id), settings


@contextlib.contextmanager
def _watchdog(clean_up: Callable[[], None]) -> Iterator[None]:
    """Fork a process that cleans up if this one dies within the block. No thread may run yet."""
    reading, writing = os.pipe()
    if os.fork() == 0:
        try:
            os.setsid()
            nothing = os.open(os.devnull, os.O_RDWR)
            for descriptor in (0, 1, 2, writing):
                os.dup2(nothing, descriptor)
            if not os.read(reading, 1):
                clean_up()
        finally:
            os._exit(0)
    try:
        yield
    finally:
        os.write(writing, b".")
