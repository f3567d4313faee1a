"""Tells the server how many clients wait in this pooler, which PostgreSQL cannot see.

While clients wait, one session of the pooler's role carries the figures in its ``application_name``. The sampler of the
database pod reads them there. This direction is always open, whereas a network policy may forbid the other.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NoReturn

from pgherd_pooler.console import show
from pgherd_pooler.metrics import longest_wait
from pgherd_pooler.server import Server
from pgherd_pooler.session import APPLICATION, Session

INTERVAL = 3.0
NOTABLE_WAIT = 0.1
"""Seconds in the queue from which it is reported. Briefer waits are how a pool works."""


@dataclass
class QueueReporter:
    """Watches the PgBouncers at ``sockets`` and ``port``."""

    sockets: Sequence[str]
    port: str
    server: Server

    def run(self) -> NoReturn:
        session = Session(self.server)
        while True:
            time.sleep(INTERVAL)
            try:
                self._report(session, self._queue())
            except OSError:
                session.close()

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
        kind = "sessions" if any(pool["pool_mode"] == "session" for pool in pools) else "servers"
        return f"{APPLICATION} waiting={waiting} ms={longest * 1000:.0f} {kind}={servers}"

    def _report(self, session: Session, queue: str) -> None:
        if queue:
            session.value(f"SELECT pg_catalog.set_config('application_name', '{queue}', false)")
        else:
            session.close()
