"""Checks whether the server behind the Service can take a new connection.

Each check is a new login. A session that stays open would be cheaper, but it can still answer while its postmaster is
already dead or shutting down.
"""

from __future__ import annotations

import contextlib
import select
import socket
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum

CONNECT_TIMEOUT = 0.5
"""Seconds for the TCP handshake, which even an overloaded machine completes at once."""
HANDSHAKES = 10
"""Handshakes that begin within that time, until one is answered."""
TIMEOUTS = "connect_timeout=10 tcp_user_timeout=2000 keepalives_idle=1 keepalives_interval=1"
"""A slow server gets ten seconds. A machine that vanishes during the login is given up after two."""
START_TIME = "extract(epoch FROM pg_catalog.pg_postmaster_start_time())"
SYSTEM_IDENTIFIER = f"((pg_catalog.pg_control_system()).system_identifier + {2**64}) % {2**64}"
"""Unsigned, as Patroni has it. The function returns a negative number for data that is created after 2038."""
USUAL_ISOLATION = "SET default_transaction_isolation = 'read committed'"
"""A replica refuses every query of a serializable transaction."""


class State(Enum):
    """Result of a check. The values are for the log."""

    WRITABLE = "accepts writes"
    READ_ONLY = "is read-only"
    DENIED = "refuses the pooler's role"
    ABSENT = "accepts no connections"

    def is_usable(self, *, needs_writes: bool) -> bool:
        """A server that refuses the pooler's role counts: other roles may work, or get the server's own error."""
        return self in (State.WRITABLE, State.DENIED) or (self is State.READ_ONLY and not needs_writes)


@dataclass(frozen=True)
class Answer:
    """The result of a check. ``value`` is empty if the login or the query has failed."""

    state: State
    value: str = ""


@dataclass
class Server:
    """``environment`` has libpq's variables. ``address`` is the IP address that accepted the last connection."""

    environment: Mapping[str, str] = field(repr=False)
    address: str = ""

    def state(self) -> State:
        """Log in as the pooler's role."""
        return self.ask("NULL").state

    def ask(self, expression: str) -> Answer:
        """Check the state, and evaluate an SQL expression in the same session."""
        if not self._listens():
            return Answer(State.ABSENT)
        try:
            if answer := self._log_in(expression):
                return answer
            if not self._is_ready():
                return Answer(State.ABSENT)
            # The second login covers a server that started between the first one and pg_isready.
            return self._log_in(expression) or Answer(State.DENIED)
        except OSError:
            # psql cannot start. That is no reason to keep clients from a server that listens.
            return Answer(State.DENIED)

    def _listens(self) -> bool:
        """Try the known address first, so that a failure of the cluster's DNS stops no client."""
        port = int(self.environment.get("PGPORT") or 5432)
        for host in dict.fromkeys(filter(None, (self.address, self.environment["PGHOST"]))):
            with contextlib.suppress(OSError):
                for family, _, _, _, address in socket.getaddrinfo(host, port, type=socket.SOCK_STREAM):
                    if _accepts(family, address):
                        self.address = str(address[0])
                        return True
        return False

    def _log_in(self, expression: str) -> Answer | None:
        query = f"SELECT pg_catalog.pg_is_in_recovery(), {expression}"
        row = self._run("psql", "-X", "-A", "-t", "-q", "-w", "-c", USUAL_ISOLATION, "-c", query).stdout.strip()
        in_recovery, _, value = row.partition(b"|")
        state = {b"f": State.WRITABLE, b"t": State.READ_ONLY}.get(in_recovery)
        return Answer(state, value.decode()) if state else None

    def _is_ready(self) -> bool:
        """Return True if the server takes logins, even if it refuses ours."""
        return self._run("pg_isready", "--timeout=10").returncode == 0

    def _run(self, *command: str) -> subprocess.CompletedProcess[bytes]:
        command = (*command, "-d", f"hostaddr={self.address} dbname=postgres sslmode=prefer {TIMEOUTS}")
        return subprocess.run(command, env=self.environment, stdin=subprocess.DEVNULL, capture_output=True, check=False)


def _accepts(family: socket.AddressFamily, address: tuple[object, ...]) -> bool:
    """Return the result of the first handshake that is answered.

    A Service without endpoints refuses a few handshakes, and drops the others. The kernel repeats one only after 1 s.
    """
    with contextlib.suppress(OSError), contextlib.ExitStack() as sockets:
        pending = select.poll()
        for _ in range(HANDSHAKES):
            connection = sockets.enter_context(socket.socket(family))
            connection.settimeout(0)
            with contextlib.suppress(BlockingIOError):
                connection.connect(address)
            pending.register(connection, select.POLLOUT)
            if answered := pending.poll(1000 * CONNECT_TIMEOUT / HANDSHAKES):
                return any(events == select.POLLOUT for _, events in answered)
    return False
