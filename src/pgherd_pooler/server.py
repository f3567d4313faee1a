"""Checks whether the server behind the Service can take a new connection.

Each check is a new login. A session that stays open would be cheaper, but it can still answer while its postmaster is
already dead or shutting down.
"""

from __future__ import annotations

import contextlib
import itertools
import select
import socket
import subprocess
import time
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import Enum

CONNECT_TIMEOUT = 0.5
"""Seconds for the TCP handshake, which even an overloaded machine completes at once."""
HANDSHAKES = 10
"""Handshakes that begin within that time, until one is answered."""
TIMEOUTS = "connect_timeout=10 tcp_user_timeout=2000 keepalives_idle=1 keepalives_interval=1"
"""A slow server gets ten seconds. A machine that vanishes during the login is given up after two."""
OUTAGE_INTERVAL, USUAL_TURNS = 3.0, 10
"""Seconds between the checks of an unreachable server. A reachable one is checked in every tenth of these turns."""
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
    """The result of a check. ``value`` is empty if the login or the query has failed. ``began`` is a monotonic time."""

    state: State
    value: str = ""
    began: float = 0.0


@dataclass
class Server:
    """``environment`` has libpq's variables. ``address`` is the IP address that accepted the last connection."""

    environment: Mapping[str, str] = field(repr=False)
    address: str = ""
    _absent_since: float | None = None

    @property
    def unreachable_for(self) -> float:
        """Seconds since the first of the checks that have all found no server; 0 if the last one found it."""
        since = self._absent_since
        return 0.0 if since is None else time.monotonic() - since

    @property
    def connection_string(self) -> str:
        """Completes the environment. It has the last address that worked, so that a login needs no DNS."""
        return f"hostaddr='{self.address}' dbname=postgres sslmode=prefer {TIMEOUTS}"

    def watch(self) -> None:
        """Keep :attr:`unreachable_for` current without clients. A server that listens is spared the login."""
        for turn in itertools.count(1):
            time.sleep(OUTAGE_INTERVAL)
            if self._absent_since is not None or (turn % USUAL_TURNS == 0 and not self._listens()):
                self.state()

    def state(self) -> State:
        """Log in as the pooler's role."""
        return self.ask("NULL").state

    def ask(self, expression: str) -> Answer:
        """Check the state, and evaluate an SQL expression in the same session."""
        began = time.monotonic()
        answer = replace(self._ask(expression), began=began)
        if answer.state is not State.ABSENT:
            self._absent_since = None
        elif self._absent_since is None:
            self._absent_since = time.monotonic()
        return answer

    def _ask(self, expression: str) -> Answer:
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
        command = (*command, "-d", self.connection_string)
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
