"""Runs the observer for the temporary role of a rehearsal, and hands out its measurements."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Mapping

from pgdiagnosis.migration.measurements import Measurements, Record
from pgherd_instance.jobs.migration import login
from pgherd_instance.jobs.migration.failures import ThreadFailures, as_instance_error
from pgherd_instance.jobs.migration.observer import Observer
from pgherd_instance.system.threads import beside_block
from pgjobs import Request
from pgjobs.migration import (
    READ,
    STOP,
    MigrationSettings,
)

BATCH_SIZE = 1 << 20
"""Characters of the log in one answer."""
RECORD_OVERHEAD = 50
"""Characters that a record needs in addition to its message."""


class ObservedLogin:
    """A temporary role with its observer's threads. Closing the ``stack`` stops them, and removes the role."""

    def __init__(
        self, server: Mapping[str, str], user: str, settings: MigrationSettings, stack: contextlib.ExitStack
    ) -> None:
        def connect() -> login.Connection:
            return stack.enter_context(contextlib.closing(login.connect(server, user)))

        self._user = user
        self._failures = ThreadFailures("the measurement")
        self._connection = connect()
        self._observer = Observer(samples=connect(), sizes=connect(), user=user)
        stack.callback(login.remove, server, user)
        self.login = login.create(self._connection, user, settings, self._observer.role_parameters())
        self._threads = stack.enter_context(contextlib.ExitStack())
        self._start_thread(self._observer.sample)
        self._start_thread(self._observer.measure_sizes)
        self._records = self._observer.records()

    def answer(self, request: Request) -> Measurements | list[Record] | None:
        """Answer a request of the command line. Raises InstanceError if the measurement has failed."""
        with as_instance_error():
            if request.kind == STOP:
                return self._stop()
            self._failures.require_none()
            return self._next_batch() if request.kind == READ else None

    def _start_thread(self, measure: Callable[[threading.Event], None]) -> None:
        def run(ended: threading.Event) -> None:
            with self._failures.recorded():
                measure(ended)

        self._threads.enter_context(beside_block(run, measure.__name__))

    def _stop(self) -> Measurements:
        login.end_sessions(self._connection, self._user)
        self._threads.close()
        self._failures.require_none()
        return self._observer.finish()

    def _next_batch(self) -> list[Record]:
        batch = []
        size = 0
        while size < BATCH_SIZE and (record := next(self._records, None)):
            batch.append(record)
            size += len(record.message) + RECORD_OVERHEAD
        return batch
