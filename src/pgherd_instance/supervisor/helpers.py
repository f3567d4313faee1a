"""Programs that the supervisor keeps running next to Patroni.

This module stays in memory for the life of the pod, so it imports little.
"""

from __future__ import annotations

import contextlib
import logging
import os
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

from pgherd_instance.sampler.files import is_enabled
from pgherd_instance.supervisor.backup_timer import VARIABLE
from pgherd_instance.system import children, lock
from pgherd_instance.system.volume import VolumeLayout

logger = logging.getLogger(__name__)

SOCKET = "PGHERD_ARCHIVER_SOCKET"
"""Variable with the archiver's socket. Unset without an archive."""
LOG_ENVIRONMENT = "PGHERD_LOG_ENVIRONMENT"
"""Variable that points to the directory with the variables of log shipping. Unset without a bucket for logs."""
ARCHIVER_RESTART_INTERVAL = 30.0
"""Minimum number of seconds between two starts of the archiver."""


class Archiver:
    """Runs ``pgarchive.archiver`` and restarts it if it dies. PostgreSQL can archive without it, so nothing waits.

    ``data`` is the data directory. ``begin`` is the child's ``preexec_fn``.
    """

    def __init__(self, data: Path, begin: Callable[[], None]) -> None:
        self._data, self._begin = data, begin
        self._socket, self._environment = os.environ.get(SOCKET), os.environ.get(VARIABLE)
        self._process: children.Child | None = None
        self._started = -ARCHIVER_RESTART_INTERVAL

    def tick(self) -> None:
        """Start the archiver unless it is running. Call this every few seconds."""
        if not (self._socket and self._environment) or time.monotonic() < self._started + ARCHIVER_RESTART_INTERVAL:
            return
        if self._process is not None and self._process.poll() is None:
            return
        self._started = time.monotonic()
        command = [sys.executable, "-m", "pgarchive", "--environment", self._environment]
        # A failed fork must not stop the supervisor, and PostgreSQL with it.
        with contextlib.suppress(OSError):
            self._process = children.start([*command, "archiver", str(self._data), self._socket], self._begin)


UPGRADE_RESTART_INTERVAL = 5.0
"""Minimum number of seconds between two starts of an upgrade program, which exits at once while the server is down."""


class UpgradeHelper:
    """Runs the background programs of a logical upgrade (:mod:`pgherd_instance.jobs.logical_upgrade`).

    One marker file in the upgrade directory requests replication to the old version. Another shows that publications
    exist. If their owner has died, they need a cleanup: slots retain WAL, and Patroni does not watch slots that it did
    not create.

    ``data`` is the data directory. ``begin`` is the child's ``preexec_fn``.
    """

    def __init__(self, data: Path, begin: Callable[[], None]) -> None:
        self._directory = VolumeLayout(data).directory
        self._begin = begin
        self._program: subprocess.Popen[bytes] | None = None
        self._started = -UPGRADE_RESTART_INTERVAL

    def tick(self) -> None:
        """Start the required program unless one is running. Call this every few seconds."""
        runs = self._program is not None and self._program.poll() is None
        if runs or time.monotonic() < self._started + UPGRADE_RESTART_INTERVAL:
            return
        if command := self._command():
            self._started = time.monotonic()
            # A failed fork must not stop the supervisor, and PostgreSQL with it.
            with contextlib.suppress(OSError):
                self._program = subprocess.Popen(
                    [sys.executable, "-m", "pgherd_instance", command], preexec_fn=self._begin
                )

    def _command(self) -> str:
        """Return the command to run, or '' in the usual case that there is no marker file."""
        if (self._directory / lock.FOLLOWS).exists():
            return "follow-upgrade"
        published = (self._directory / lock.PUBLISHED).exists()
        return "forget-upgrade" if published and not lock.is_held(self._directory) else ""


SAMPLER_DELAY = 15.0
"""Seconds before the sampler's first start, and between two starts. A starting pod needs its CPU for recovery."""


class Sampler:
    """Runs :mod:`pgherd_instance.sampler` and restarts it if it dies. ``begin`` is the child's ``preexec_fn``."""

    def __init__(self, begin: Callable[[], None]) -> None:
        self._begin = begin
        self._process: children.Child | None = None
        self._started = time.monotonic()

    def tick(self) -> None:
        """Start the sampler unless it is running or turned off. Call this every few seconds."""
        runs = self._process is not None and self._process.poll() is None
        if runs or time.monotonic() < self._started + SAMPLER_DELAY or not is_enabled("SAMPLER"):
            return
        self._started = time.monotonic()
        # A failed fork must not stop the supervisor, and PostgreSQL with it.
        with contextlib.suppress(OSError):
            self._process = children.start([sys.executable, "-m", "pgherd_instance", "sampler"], self._begin)


CHECKPOINT_LIMIT = 10.0
"""Seconds that a stopping primary waits for its checkpoint. Most of the pod's grace period must remain."""


class Checkpoint:
    """A checkpoint before a primary shuts down. ``begin`` is the child's ``preexec_fn``.

    During the shutdown checkpoint, clients wait and Patroni does not renew the leader lock. During this one, both
    continue, and it leaves little for the other to write.
    """

    def __init__(self, begin: Callable[[], None]) -> None:
        self._deadline = time.monotonic() + CHECKPOINT_LIMIT
        self._process: children.Child | None = None
        # A failed fork must not prevent the shutdown.
        with contextlib.suppress(OSError):
            self._process = children.start([sys.executable, "-m", "pgherd_instance", "checkpoint"], begin)

    def is_worth_waiting_for(self) -> bool:
        if self._process is None or self._process.poll() is not None:
            return False
        if time.monotonic() < self._deadline:
            return True
        logger.warning("the checkpoint takes longer than %.0f s; shutting down without it", CHECKPOINT_LIMIT)
        return False
