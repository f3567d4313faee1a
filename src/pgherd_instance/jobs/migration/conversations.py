"""Answers ``pgherd migrate`` and ``pgherd rehearse`` (:mod:`pgjobs.migration`).

Invariant: the tool has no session without a guard. If the caller goes away, the conversation removes the role. If
this process is killed, a second one does. If the pod is lost, the operator sends :func:`end` to the new primary.
"""

from __future__ import annotations

import contextlib
import functools
import os
import threading
from collections.abc import Callable, Iterator, Mapping

import msgspec
import psycopg

from pgdiagnosis.migration.measurements import Record
from pgherd_instance.jobs.migration import guard, login
from pgherd_instance.jobs.migration.observer import Observer
from pgherd_instance.jobs.migration.replicas import ReplicaGuard
from pgherd_instance.jobs.runner import Conversation, Job
from pgherd_instance.postgres import connection
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.threads import beside_block
from pgjobs import Phase, Request
from pgjobs.migration import FINISH, READ, SETTLE, STOP, GuardStatus, MigrationSettings, role_of

MAX_REPORTED_STALLS = 20
BATCH = 1 << 20
"""Characters of the log in one answer."""


class GuardedLogin:
    """A guard in its thread, and the clean-up between two attempts."""

    def __init__(
        self, server: Mapping[str, str], user: str, settings: MigrationSettings, stack: contextlib.ExitStack
    ) -> None:
        self._server, self._user, self._settings = server, user, settings
        self._settling: threading.Thread | None = None
        self._failures: list[Exception] = []
        self.notes: list[str] = []
        watching = stack.enter_context(contextlib.closing(login.connect(server, user)))
        login.remove_abandoned(watching, server)
        self.login = login.create(watching, user, settings, guard.ROLE_PARAMETERS)
        self.replicas = stack.enter_context(
            contextlib.closing(ReplicaGuard(server, user, settings.max_wait, self.notes))
        )
        self.guard = guard.LockGuard(watching, user, settings, self.replicas)
        stack.enter_context(beside_block(_noting(self._watch, self._failures), "guard"))
        stack.callback(self.remove)

    def status(self) -> GuardStatus:
        """Raises InstanceError if the guard has stopped."""
        for failure in self._failures:
            raise InstanceError(f"the guard has stopped: {_reason(failure)}")
        is_settling = self._settling is not None and self._settling.is_alive()
        waits = [f"a statement waits for {what}; no client waits behind it"] if (what := self.guard.waits_for) else []
        self.notes += [sentence for sentence in waits if sentence not in self.notes]
        stalls, notes = tuple(self.guard.stalls), tuple(self.notes)
        return GuardStatus(stalls=stalls, notes=notes, obstacle=self.guard.obstacle, is_settling=is_settling)

    def settle(self) -> None:
        """Start to clean up after an attempt. Dropping an index waits for the transactions that use its table."""
        self._settling = threading.Thread(target=_noting(self._settle, self._failures), args=[None], daemon=True)
        self._settling.start()

    def remove(self) -> None:
        with contextlib.suppress(psycopg.Error):  # the operator repeats it
            self.notes += login.remove(self._server, self._user, self.guard.foreign_indexes)

    def _watch(self, ended: threading.Event) -> None:
        try:
            self.guard.watch(ended)
        except Exception:
            self.remove()
            raise

    def _settle(self, _: object) -> None:
        with contextlib.closing(login.connect(self._server, self._user)) as server:
            login.end_sessions(server, self._user)
            self.notes += login.pending_detachments(server)
            self.notes += login.drop_invalid_indexes(
                server, self._user, self._settings.timeout, self.guard.foreign_indexes
            )


@contextlib.contextmanager
def migration(request: Request) -> Iterator[Conversation]:
    """Guard a migration, and report it to the operator."""
    server, user, settings = _read(request)
    with _watchdog(lambda: _abandon(request)), contextlib.ExitStack() as stack:
        job = Job(request)
        job.say(Phase.START, f"migrating the database {settings.database}")
        threading.Thread(target=job.beat, name="reports", daemon=True).start()
        outcome = [Phase.FAILED, "the command line is gone; the migration was stopped"]
        stalls: list[str] = []
        stack.callback(lambda: job.say(Phase(outcome[0]), outcome[1], stalls=stalls))

        def answer(order: Request) -> GuardStatus:
            with _explained(outcome):
                if "replicas" in order.arguments:
                    guarding.replicas.follow(order.arguments["replicas"])
                if order.kind == SETTLE:
                    guarding.settle()
                status = guarding.status()
            stalls[:] = map(str, status.stalls[:MAX_REPORTED_STALLS])
            if order.kind == FINISH:
                outcome[:] = Phase.DONE if order.arguments["succeeded"] else Phase.FAILED, order.arguments["message"]
                stack.close()
                return guarding.status()
            job.say(Phase.START, order.arguments["message"], stalls=list(stalls))
            return status

        with _explained(outcome):
            guarding = GuardedLogin(server, user, settings, stack)
        yield Conversation(guarding.login, answer)


class ObservedLogin:
    """An observer in its threads."""

    def __init__(
        self, server: Mapping[str, str], user: str, settings: MigrationSettings, stack: contextlib.ExitStack
    ) -> None:
        self._user = user
        self._failures: list[Exception] = []
        self._own, *others = (stack.enter_context(contextlib.closing(login.connect(server, user))) for _ in range(3))
        self._observer = Observer(others[0], others[1], user)
        stack.callback(login.remove, server, user)
        self.login = login.create(self._own, user, settings, self._observer.role_parameters())
        self._threads = stack.enter_context(contextlib.ExitStack())
        for watch in (self._observer.sample, self._observer.measure_sizes):
            self._threads.enter_context(beside_block(_noting(watch, self._failures), watch.__name__))
        self._records = self._observer.records()

    def answer(self, order: Request) -> object:
        with _explained([]):
            if order.kind == STOP:
                login.end_sessions(self._own, self._user)
                self._threads.close()
            for failure in self._failures:
                raise InstanceError(f"the measurement has stopped: {_reason(failure)}")
            return self._observer.finish() if order.kind == STOP else self._batch() if order.kind == READ else None

    def _batch(self) -> list[Record]:
        batch, size = [], 0
        while size < BATCH and (record := next(self._records, None)):
            batch.append(record)
            size += len(record.message) + 50
        return batch


@contextlib.contextmanager
def rehearsal(request: Request) -> Iterator[Conversation]:
    """Measure a migration. The caller has made sure that this is a temporary clone."""
    server, user, settings = _read(request)
    with contextlib.ExitStack() as stack:
        with _explained([]):
            observing = ObservedLogin(server, user, settings, stack)
        yield Conversation(observing.login, observing.answer)


def end(request: Request) -> list[str]:
    """Remove what a migration may have left. That is nothing if its database does not exist."""
    server, user, settings = _read(request)
    with _explained([]), contextlib.closing(login.connect(connection.local(), user)) as postgres:
        found = postgres.execute("SELECT FROM pg_database WHERE datname = %s AND datallowconn", [settings.database])
        is_standby = postgres.execute("SELECT pg_is_in_recovery()").fetchall()[0][0]
        return [] if is_standby else login.remove(server if found.rowcount else connection.local(), user)


def _abandon(request: Request) -> None:
    server, user, _ = _read(request)
    login.remove(server, user)
    Job(request).say(Phase.FAILED, "its guard was killed; the migration was stopped")


def _read(request: Request) -> tuple[dict[str, str], str, MigrationSettings]:
    settings = msgspec.convert(request.arguments, MigrationSettings)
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


@contextlib.contextmanager
def _explained(outcome: list[str]) -> Iterator[None]:
    """Turn a failure into an InstanceError, and make it the message of the ``outcome``."""
    try:
        yield
    except (psycopg.Error, InstanceError) as error:
        outcome[1:] = [_reason(error)]
        raise InstanceError(_reason(error)) from None


def _noting(work: Callable[[threading.Event], None], failures: list[Exception]) -> Callable[[threading.Event], None]:
    """A thread's failure must reach the caller."""

    @functools.wraps(work)
    def noted(ended: threading.Event) -> None:
        try:
            work(ended)
        except Exception as error:
            failures.append(error)

    return noted


def _reason(error: Exception) -> str:
    return str(error).strip().partition("\n")[0].rpartition("FATAL:")[2].strip() or type(error).__name__
