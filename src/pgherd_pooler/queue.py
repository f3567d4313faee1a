"""Tells the server how many clients wait in this pooler, which PostgreSQL cannot see.

While clients wait, one session of the pooler's role carries the figures in its ``application_name``. The sampler of the
database pod reads them there. This direction is always open, whereas a network policy may forbid the other.
"""

from __future__ import annotations

import contextlib
import subprocess
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import NoReturn

from pgherd_pooler.console import show
from pgherd_pooler.metrics import longest_wait

INTERVAL = 3.0
NOTABLE_WAIT = 0.1
"""Seconds in the queue from which it is reported. Briefer waits are how a pool works."""


@dataclass
class QueueReporter:
    """Watches the PgBouncers at ``sockets`` and ``port``. ``environment`` has the libpq variables for the server."""

    sockets: Sequence[str]
    port: str
    environment: Mapping[str, str] = field(repr=False)
    _psql: subprocess.Popen[bytes] | None = None

    def run(self) -> NoReturn:
        while True:
            time.sleep(INTERVAL)
            try:
                self._report(self._queue())
            except OSError:
                self._disconnect()

    def _queue(self) -> str:
        """Describe the queue. Clients that are paused for a switchover do not count."""
        answers = [show(socket, self.port, "POOLS", "STATE") for socket in self.sockets]
        if any(row == {"key": "paused", "value": "yes"} for _, state in answers for row in state):
            return ""
        pools = [pool for pools, _ in answers for pool in pools]
        longest = max(map(longest_wait, pools), default=0)
        waiting, servers = (sum(int(pool[column]) for pool in pools) for column in ("cl_waiting", "sv_active"))
        # Without a busy server connection, clients wait because the server is down or full.
        if longest < NOTABLE_WAIT or not servers:
            return ""
        return f"pgherd pooler waiting={waiting} ms={longest * 1000:.0f} servers={servers}"

    def _report(self, queue: str) -> None:
        if not queue or (self._psql is not None and self._psql.poll() is not None):
            self._disconnect()
        if not queue:
            return
        if self._psql is None:
            self._psql = subprocess.Popen(
                ("psql", "-X", "-q", "-w", "-d", "postgres"),
                env={**self.environment, "PGCONNECT_TIMEOUT": "2", "PGSSLMODE": "prefer"},
                bufsize=0,
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
            )
        assert self._psql.stdin is not None
        self._psql.stdin.write(f"SET application_name = '{queue}';\n".encode())

    def _disconnect(self) -> None:
        psql, self._psql = self._psql, None
        if psql is not None:
            # The end of its input makes psql disconnect cleanly.
            with contextlib.suppress(subprocess.TimeoutExpired):
                psql.communicate(timeout=INTERVAL)
            psql.kill()
            psql.wait()
