"""Progress reports of a long operation: rare enough for the API server, frequent enough to serve as a heartbeat."""

from __future__ import annotations

import threading
import time

from pgherd_instance.dcs.client import Dcs
from pgherd_instance.generations.journal import Journal

AT_MOST_EVERY = 5.0
AT_LEAST_EVERY = 60.0


class Reporter:
    """Publishes the progress of ``request`` on the pod until the process exits."""

    def __init__(self, store: Dcs, request: Journal) -> None:
        self._store, self._request = store, request
        self._latest = ("check", "")
        self._reported: tuple[str, str] | None = None
        self._reported_at = 0.0
        self._lock = threading.Lock()
        threading.Thread(target=self._repeat, name="reports", daemon=True).start()

    def say(self, phase: str, text: str) -> None:
        """Report progress. A new phase is written at once; other changes are rate-limited."""
        with self._lock:
            changed = self._reported is None or self._reported[0] != phase
            self._latest = (phase, text)
            if changed or (self._reported != self._latest and time.monotonic() > self._reported_at + AT_MOST_EVERY):
                self._write()

    def end(self) -> None:
        """Stop the heartbeat, because other code reports from now on."""
        with self._lock:
            self._reported = None

    def _repeat(self) -> None:
        """Repeat the last report every minute, so that the operator does not start the program again."""
        while True:
            time.sleep(AT_MOST_EVERY)
            with self._lock:
                if self._reported and time.monotonic() > self._reported_at + AT_LEAST_EVERY:
                    self._write()

    def _write(self) -> None:
        self._reported, self._reported_at = self._latest, time.monotonic()
        self._store.report(self._request.report(*self._latest))
