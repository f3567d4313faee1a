"""Terminates the session that is about to exhaust the container's memory.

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
from dataclasses import dataclass
from pathlib import Path
from typing import NoReturn

from pgdiagnosis.causes import Change
from pgdiagnosis.rules import memory
from pgdiagnosis.sessions import Session
from pgherd_instance.sampler.host import ControlGroup, private_memory
from pgherd_instance.server import postmaster

logger = logging.getLogger(__name__)

WATCHFUL, NEARLY_FULL, FULL = 0.5, 0.85, 0.97
"""Fractions of the limit. Above the second, the guard acts if the next measurement is expected to reach the third."""
CULPRIT = 0.15
"""Fraction of the limit that a session must use. Terminating a smaller one would not help."""
QUICK, SLOW = 0.1, 1.0
"""Seconds between measurements, above and below :data:`WATCHFUL`."""


@dataclass
class MemoryGuard:
    """``sessions`` returns the active sessions. ``record`` receives each termination."""

    data: Path
    group: ControlGroup
    sessions: Callable[[], Sequence[Session]]
    record: Callable[[Change], None]
    _used: int | None = None

    def run(self) -> NoReturn:
        while True:
            time.sleep(self.check())

    def check(self) -> float:
        """Measure, terminate a session if necessary, and return the seconds until the next check."""
        limit, used = self.group.memory_limit(), self.group.memory_used()
        growth, self._used = max(0, used - (self._used or used)), used
        if not limit or used < WATCHFUL * limit:
            return SLOW
        if used >= NEARLY_FULL * limit and used + growth >= FULL * limit and self._terminate_largest(limit):
            # The process needs a moment to free its memory.
            return SLOW
        return QUICK

    def _terminate_largest(self, limit: int) -> bool:
        parent = postmaster.find(self.data) or 0
        sizes = ((private_memory(session.pid, parent), session) for session in self.sessions())
        size, session = max(sizes, key=lambda item: item[0], default=(0, Session(0)))
        if size < CULPRIT * limit:
            return False
        with contextlib.suppress(ProcessLookupError):
            os.kill(session.pid, signal.SIGTERM)
        self.record(memory.terminated(time.time(), session, size))
        logger.warning("terminated session %d, which used %d MiB: the memory limit is near", session.pid, size >> 20)
        return True
