"""Ends the base backup, or else the largest session, when the container's memory is about to run out.

If the kernel kills one backend, PostgreSQL disconnects all sessions and runs crash recovery. With cgroups version 2,
Kubernetes even kills the whole container. So the guard acts just before the kernel does.

It terminates instead of cancelling: cancelling a commit that waits for a synchronous standby would acknowledge it.
"""

from __future__ import annotations

import contextlib
import logging
import os
import signal
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import NoReturn

from pgarchive.system.memory import Usage
from pgdiagnosis.causes import Change
from pgdiagnosis.rules import memory
from pgdiagnosis.sessions import Session
from pgherd_instance.postgres import postmaster
from pgherd_instance.sampler import files
from pgherd_instance.sampler.crowding import Crowding
from pgherd_instance.sampler.host import ControlGroup, client_role, is_backup, private_memory
from pgherd_instance.system import processes

logger = logging.getLogger(__name__)

NEARLY_FULL, FULL = 0.8, 0.97
"""Fractions of the limit. Above the first, the guard acts if two more measurements are expected to reach the second."""
GROWING = 0.005
"""Fraction of the limit. More growth between two measurements shortens the pause."""
SETTLED = 0.5
"""Seconds for which the pause stays short. A session that waits for a core stops growing only for a moment."""
SEARCH = 8
"""Number of measurements that a search of all processes may take on a busy node."""
CULPRIT = 0.15
"""Fraction of the limit that a session must use. Terminating a smaller one would not help."""
FASTEST = 2 * 2**30
"""Bytes per second that sessions are assumed to allocate at most."""
QUICKEST, QUICK, SLOW = 0.01, 0.1, 1.0
"""Seconds between measurements: the least while memory grows, the least otherwise, and the most."""


@dataclass
class MemoryGuard:
    """``sessions`` returns the active sessions. ``record`` receives each termination.

    ``supervisor`` is the PID of the process that starts base backups.
    """

    data: Path
    group: ControlGroup
    sessions: Callable[[], Sequence[Session]]
    record: Callable[[Change], None]
    supervisor: int = field(default_factory=os.getppid)
    _used: int | None = None
    _growing_until: float = 0
    _limit: tuple[float, int] = (-SLOW, 0)

    def __post_init__(self) -> None:
        self._crowding = Crowding(files.lasting_directory(self.data), self.group)

    def run(self) -> NoReturn:
        while True:
            time.sleep(self.check())

    def check(self) -> float:
        """Measure, terminate a session if necessary, and return the seconds until the next check."""
        if time.monotonic() >= self._limit[0] + SLOW:
            self._limit = time.monotonic(), self.group.memory_limit()
        limit, used = self._limit[1], self.group.memory_used()
        growth, self._used = max(0, used - (self._used or used)), used
        if not limit:
            return SLOW
        if growth > GROWING * limit:
            self._growing_until = time.monotonic() + SETTLED
        least = QUICKEST if time.monotonic() < self._growing_until else QUICK
        if used < NEARLY_FULL * limit:
            return min(SLOW, max(least, (NEARLY_FULL * limit - used) / FASTEST))
        is_full = used + 2 * growth >= FULL * limit
        if (is_full or limit - used < Usage(limit).reserve / 2) and self._kill_backup(limit):
            # A session may be the cause, and keep growing.
            return QUICKEST
        if is_full and self._terminate_largest(limit):
            # A terminated process needs a moment to free its memory.
            return SLOW
        # The record needs a search of all processes, during which a fast session would reach the limit.
        if is_full or least == QUICK or used + SEARCH * growth < FULL * limit:
            self._crowding.note()
        # A search costs CPU.
        return SLOW if is_full and least == QUICK else least

    def _kill_backup(self, limit: int) -> bool:
        """Kill the backup if its memory makes a difference. It gives up by itself, except during a request."""
        for pid in filter(is_backup, _children(self.supervisor)):
            if (size := private_memory(pid)) >= (1 - FULL) * limit:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
                self.record(memory.backup_killed(time.time(), size))
                logger.warning("killed the base backup, which used %d MiB: the memory limit is near", size >> 20)
                return True
        return False

    def _terminate_largest(self, limit: int) -> bool:
        """Search the processes, because a statement can fill the memory between two samples of the sessions."""
        parent, sampled = postmaster.find(self.data), {session.pid: session for session in self.sessions()}
        sizes = ((private_memory(pid), pid) for pid in (_children(parent) if parent else ()))
        clients = (
            (size, sampled.get(pid) or Session(pid, role=client_role(pid)))
            for size, pid in sorted(sizes, reverse=True)
            if size >= CULPRIT * limit and (pid in sampled or client_role(pid))
        )
        size, session = next(clients, (0, None))
        if session is None:
            return False
        with contextlib.suppress(ProcessLookupError):
            os.kill(session.pid, signal.SIGTERM)
        self.record(memory.terminated(time.time(), session, size))
        logger.warning("terminated session %d, which used %d MiB: the memory limit is near", session.pid, size >> 20)
        return True


def _children(parent: int) -> list[int]:
    """Ask the kernel for the list, if it keeps one. Searching all processes would delay the end of a fast session."""
    try:
        return [int(pid) for pid in Path(f"/proc/{parent}/task/{parent}/children").read_text().split()]
    except OSError:
        return processes.children(parent)
