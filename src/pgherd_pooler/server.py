"""Checks whether the server behind the Service can take a new connection.

Each check is a new login. A session that stays open would be cheaper, but it can still answer while its postmaster is
already dead or shutting down.
"""

from __future__ import annotations

import socket
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum

CONNECT_TIMEOUT = 0.5
"""Seconds for the TCP handshake, which even an overloaded machine completes at once."""
TIMEOUTS = "connect_timeout=10 tcp_user_timeout=2000 keepalives_idle=1 keepalives_interval=1"
"""A slow server gets ten seconds. A machine that vanishes during the login is given up after two."""
IN_RECOVERY = "SELECT pg_catalog.pg_is_in_recovery()"


class State(Enum):
    """Result of a check. The values are for the log."""

    WRITABLE = "accepts writes"
    READ_ONLY = "is read-only"
    DENIED = "refuses the pooler's role"
    ABSENT = "accepts no connections"


@dataclass
class Server:
    """``environment`` has libpq's variables. ``address`` is the IP address that accepted the last connection."""

    environment: Mapping[str, str] = field(repr=False)
    address: str = ""

    def state(self) -> State:
        """Log in as the pooler's role."""
        if not self._listens():
            return State.ABSENT
        try:
            if state := self._log_in():
                return state
            # The second login covers a server that started between the first one and pg_isready.
            return (self._log_in() or State.DENIED) if self._is_ready() else State.ABSENT
        except OSError:
            # psql cannot start. That is no reason to keep clients from a server that listens.
            return State.DENIED

    def _listens(self) -> bool:
        """Try the known address first, so that a failure of the cluster's DNS stops no client."""
        port = int(self.environment.get("PGPORT") or 5432)
        for host in dict.fromkeys(filter(None, (self.address, self.environment["PGHOST"]))):
            try:
                with socket.create_connection((host, port), CONNECT_TIMEOUT) as connection:
                    self.address = connection.getpeername()[0]
            except OSError:
                continue
            return True
        return False

    def _log_in(self) -> State | None:
        answer = self._run("psql", "-X", "-A", "-t", "-q", "-w", "-c", IN_RECOVERY).stdout.strip()
        return {b"f": State.WRITABLE, b"t": State.READ_ONLY}.get(answer)

    def _is_ready(self) -> bool:
        """Return True if the server takes logins, even if it refuses ours."""
        return self._run("pg_isready", "--timeout=10").returncode == 0

    def _run(self, *command: str) -> subprocess.CompletedProcess[bytes]:
        command = (*command, "-d", f"hostaddr={self.address} dbname=postgres sslmode=prefer {TIMEOUTS}")
        return subprocess.run(command, env=self.environment, stdin=subprocess.DEVNULL, capture_output=True, check=False)
