"""Decides when the supervisor starts the program that ships logs. The program writes the time of its next run."""

from __future__ import annotations

import contextlib
import sys
import time
from collections.abc import Callable
from pathlib import Path

from pgherd_instance.jobs.log_shipping import report
from pgherd_instance.system import children

RETRY = 60
"""Seconds until the next attempt after a failure."""


def next_run_file(directory: Path) -> Path:
    return directory.with_suffix(".next")


class LogTimer:
    """``directory`` has the variables of :mod:`settings`. ``begin`` is the child's ``preexec_fn``.

    The first run is at the pod's start, because the scheduled time may have passed while the pod was down.
    """

    def __init__(self, directory: Path, begin: Callable[[], None]) -> None:
        self._directory, self._begin = directory, begin
        self._program: children.Child | None = None

    def tick(self) -> None:
        """Start the program if it is due. Call this every few seconds."""
        if self._program is not None and self._program.poll() is None:
            return
        note = next_run_file(self._directory)
        with contextlib.suppress(OSError, ValueError):
            if time.time() < int(note.read_text()):
                return
        # A full disk or a failed fork must not stop the supervisor, and PostgreSQL with it.
        with contextlib.suppress(OSError):
            if report.running_file(self._directory).exists():
                report.write(self._directory, "the program that ships logs ended unexpectedly; see the pod's log")
            note.write_text(str(int(time.time()) + RETRY))
            report.running_file(self._directory).touch()
            command = [sys.executable, "-m", "pgherd_instance", "ship-logs", str(self._directory)]
            self._program = children.start(command, self._begin)
