"""Fails over at once if PostgreSQL dies or hangs on a primary whose pod keeps running.

Patroni would notice a dead postmaster in its next loop, up to ten seconds later, and then wait for crash recovery. It
would not notice a hang, which only the watchdog ends (:mod:`pgherd_instance.system.watchdog`).

Invariant: the leader lock is released only to a synchronous standby, which has every acknowledged commit, and only
after the server is dead. Otherwise a dead server is restarted, and a hanging one is left to the watchdog. Setting
Patroni's ``primary_start_timeout`` also keeps the restart.

A slow server is not a hanging one, so no query is timed. A server hangs if its postmaster is stopped, or if it waits
for a disk that completes no write.
"""

from __future__ import annotations

import contextlib
import logging
import os
import select
import signal
import tempfile
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import IO, Any

import psutil
from patroni.postgresql.misc import PostgresqlRole, PostgresqlState

from pgarchive.system.waiting import within
from pgherd_instance.postgres import postmaster
from pgherd_instance.system import processes
from pgherd_instance.system.patching import Original

logger = logging.getLogger(__name__)

INTERVAL = 1.0
HANG = 7
"""Consecutive checks that must find the server stopped, or the disk stalled. A frozen machine makes no checks."""
OWN_TIMEOUT = ("primary_start_timeout", "master_start_timeout")


class Disk:
    """Overwrites one block on the disk of the WAL and on that of the data, in the background."""

    def __init__(self) -> None:
        self._thread = ThreadPoolExecutor(1, "disk")
        self._write: Future[None] | None = None
        self._files: dict[int, IO[bytes]] = {}
        """One nameless file on each device."""

    def is_busy(self, data: Path) -> bool:
        """Return True if the previous write has not finished. Otherwise start the next one."""
        if self._write is not None and not self._write.done():
            return True
        self._write = self._thread.submit(self._overwrite, data)
        return False

    def _overwrite(self, data: Path) -> None:
        # An error, such as a full volume, is no hang.
        directories = {}
        for directory in (f"{data}/pg_wal/..", str(data)):
            with contextlib.suppress(OSError):
                directories[os.stat(directory).st_dev] = directory
        for device, directory in directories.items():
            with contextlib.suppress(OSError):
                if device not in self._files:
                    self._files[device] = tempfile.TemporaryFile(dir=os.path.realpath(directory))  # noqa: SIM115
                os.pwrite(self._files[device].fileno(), bytes(4096), 0)
                os.fdatasync(self._files[device].fileno())


class Watcher:
    """Watches the postmaster while this member is the primary."""

    def __init__(self, ha: Any) -> None:
        self._ha, self._server = ha, ha.state_handler
        self._data = Path(self._server.data_dir)
        self._disk = Disk()
        self._served = False
        self._suspicious = 0

    def run(self) -> None:
        while True:
            try:
                self._check()
            except Exception:
                logger.exception("cannot check the server")
                time.sleep(INTERVAL)

    def has_crashed(self) -> bool:
        """Return True, once, if the server died while it was a running primary. A failed start does not count."""
        served, self._served = self._served, False
        return served and self._server.state == PostgresqlState.CRASHED

    def can_fail_over(self) -> bool:
        """Return True if a synchronous standby is ready to take over."""
        return self._is_synchronous() and bool(self._ha.is_failover_possible())

    def _is_synchronous(self) -> bool:
        dynamic = self._ha.patroni.config.dynamic_configuration
        return bool(self._ha.sync_mode_is_active()) and not any(name in dynamic for name in OWN_TIMEOUT)

    def _is_primary(self) -> bool:
        is_running = self._server.role == PostgresqlRole.PRIMARY and self._server.state == PostgresqlState.RUNNING
        return is_running and bool(self._ha.is_leader()) and not self._ha.is_paused()

    def _check(self) -> None:
        if not self._is_primary():
            self._served &= self._server.state == PostgresqlState.CRASHED
            self._suspicious = 0
            time.sleep(INTERVAL)
        elif (pid := postmaster.find(self._data)) is None:
            self._ha.wakeup()
            time.sleep(INTERVAL)
        else:
            self._served = True
            if not _has_ended(pid) and self._is_synchronous() and (reason := self._why_it_hangs(pid)):
                self._end(pid, reason)

    def _why_it_hangs(self, pid: int) -> str:
        is_stopped = processes.state(pid) == psutil.STATUS_STOPPED
        self._suspicious = self._suspicious + 1 if is_stopped or self._disk.is_busy(self._data) else 0
        if self._suspicious < HANG:
            return ""
        if is_stopped:
            return "its postmaster is stopped"
        is_waiting = any(processes.state(child) == psutil.STATUS_DISK_SLEEP for child in processes.children(pid))
        return "its disk completes no write" if is_waiting else ""

    def _end(self, pid: int, reason: str) -> None:
        """A process that waits for the disk dies only later, but it runs no further instruction."""
        if self.can_fail_over():
            logger.error("PostgreSQL hangs: %s; killing it, so that a synchronous standby can take over", reason)
            for process in (*processes.children(pid), pid):
                with contextlib.suppress(ProcessLookupError):
                    os.kill(process, signal.SIGKILL)
            _has_ended(pid)


def _has_ended(pid: int) -> bool:
    """Wait up to :data:`INTERVAL` until the process is gone. Patroni takes a zombie for a running server."""
    deadline = time.monotonic() + INTERVAL
    # Where the kernel has no such descriptor, the loop below does all the waiting.
    with contextlib.suppress(OSError), os.fdopen(os.pidfd_open(pid), "rb", buffering=0) as process:
        waiting = select.poll()
        waiting.register(process, select.POLLIN)
        if not waiting.poll(INTERVAL * 1000):
            return False
    return within(deadline - time.monotonic(), lambda: not processes.state(pid), pause=0.02)


def start_watcher(initialize: Original, ha: Any, *arguments: Any) -> None:
    initialize(ha, *arguments)
    ha.server_watcher = Watcher(ha)
    threading.Thread(target=ha.server_watcher.run, name="server", daemon=True).start()


def fail_over_first(recover: Original, ha: Any) -> str:
    watcher = ha.server_watcher
    if watcher.has_crashed() and ha.has_lock() and ha.update_lock() and watcher.can_fail_over():
        logger.error("PostgreSQL has died; releasing the leader lock to a synchronous standby")
        ha.watchdog.disable()
        ha.demote("immediate")
        return "stopped PostgreSQL to fail over after a crash"
    return str(recover(ha))
