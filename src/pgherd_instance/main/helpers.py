"""The archiver beside Patroni (``pgarchive.archiver``).

PostgreSQL can archive without it, so nothing waits for it, and when it dies it is started again.

The supervisor's part in an upgrade by logical replication (:mod:`pgherd_instance.logical_upgrade`).

Files in the folder of the upgrades say what is wanted: one that the former version follows the new one, another that a
program has published the data. That one lives on when its program has died, and then somebody has to clear up: slots
keep WAL, and Patroni does not look for those that it did not make. This part stays small: it is in memory for the pod's
whole life.
"""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

from pgherd_instance.main.backup_timer import VARIABLE
from pgherd_instance.upgrade import lock

SOCKET = "PGHERD_ARCHIVER_SOCKET"
"""Names the socket on which the archiver answers. Not set where nothing is archived."""
PAUSE = 30.0
"""Seconds from one start to the next, should it die again and again."""


class Archiver:
    """``data``: the data folder; ``begin``: what a child does first."""

    def __init__(self, data: Path, begin: Callable[[], None]) -> None:
        self._data, self._begin = data, begin
        self._socket, self._environment = os.environ.get(SOCKET), os.environ.get(VARIABLE)
        self._process: subprocess.Popen[bytes] | None = None
        self._started = -PAUSE

    def look(self) -> None:
        """Start it when it does not run. To be called every few seconds."""
        if not (self._socket and self._environment) or time.monotonic() < self._started + PAUSE:
            return
        if self._process is not None and self._process.poll() is None:
            return
        self._started = time.monotonic()
        command = [sys.executable, "-m", "pgarchive", "--environment", self._environment]
        # No room for one more process must not end the supervisor, and PostgreSQL with it.
        with contextlib.suppress(OSError):
            self._process = subprocess.Popen(
                [*command, "archiver", str(self._data), self._socket], preexec_fn=self._begin
            )


EVERY = 5.0
"""Seconds between two starts of a program that ends at once, because the server is not there yet."""


class UpgradeHelper:
    """``data``: the data folder; ``begin`` is what a child does first."""

    def __init__(self, data: Path, begin: Callable[[], None]) -> None:
        self._folder = data.with_name("upgrade")
        self._begin = begin
        self._program: subprocess.Popen[bytes] | None = None
        self._started = -EVERY

    def look(self) -> None:
        """Start the program that is wanted, unless one runs. To be called every few seconds."""
        runs = self._program is not None and self._program.poll() is None
        if runs or time.monotonic() < self._started + EVERY:
            return
        if command := self._wanted():
            self._started = time.monotonic()
            # No room for one more process must not end the supervisor, and PostgreSQL with it.
            with contextlib.suppress(OSError):
                self._program = subprocess.Popen(
                    [sys.executable, "-m", "pgherd_instance", command], preexec_fn=self._begin
                )

    def _wanted(self) -> str:
        """Empty in the usual case, in which neither file is there."""
        if (self._folder / lock.FOLLOWS).exists():
            return "follow-upgrade"
        published = (self._folder / lock.PUBLISHED).exists()
        return "forget-upgrade" if published and not lock.is_held(self._folder) else ""
