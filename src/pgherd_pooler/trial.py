"""Finds out whether PgBouncer itself can log in to the server.

The pod's own check can succeed while PgBouncer fails, because their timeouts, TLS settings and password files differ.
PgBouncer's console shows no failed attempt, so the pod sends a query through the pool that looks up all passwords.

Invariants:

* A pool that has a connection needs no trial, and a trial leaves no connection behind, except in statement mode.
* A pause, a missing server, a busy database and a PgBouncer that refuses the trial's own login are no evidence.
"""

from __future__ import annotations

import contextlib
import itertools
import re
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, replace

from pgherd_pooler import console
from pgherd_pooler.configuration import flag, pool_mode
from pgherd_pooler.pgbouncer import WRITABLE, PgBouncer

FAILURE_INTERVAL, USUAL_TURNS = 3.0, 10
"""Seconds between the trials of a failing PgBouncer. Otherwise there is at most one in every tenth of these turns."""
TIMEOUT = 10
"""Seconds for one trial. A server that listens needs less, even on an overloaded node."""
LONGEST_ERROR = 200
_DATABASE = "postgres"


@dataclass(frozen=True)
class Failure:
    """``error`` is one line of ASCII. ``since`` is the monotonic time of the first failure in this series."""

    error: str
    since: float


class Trial:
    """``failure`` is None unless the last conclusive trial has failed."""

    def __init__(self, pgbouncer: PgBouncer) -> None:
        self.failure: Failure | None = None
        self._pgbouncer = pgbouncer
        self._is_proven = False

    def before_connection(self) -> None:
        """Announce that PgBouncer tries to connect. Until then, an idle pod repeats no successful trial."""
        self._is_proven = False

    def run(self, is_open: Callable[[], bool]) -> None:
        """Work forever. ``is_open`` is false while the gate keeps clients waiting."""
        for turn in itertools.count(1):
            time.sleep(FAILURE_INTERVAL)
            is_due = self.failure is not None or (turn % USUAL_TURNS == 0 and not self._is_proven)
            if is_due and is_open():
                with contextlib.suppress(OSError):
                    errors = [self._error(socket) for socket in self._pgbouncer.sockets]
                    if is_open() and (any(errors) or None not in errors):
                        self._record(next(filter(None, errors), ""))

    def _record(self, error: str) -> None:
        previous = self.failure
        if error and previous is None:
            sys.stderr.write(f"pooler: PgBouncer cannot connect to the server: {error}\n")
        elif previous is not None and not error:
            sys.stderr.write("pooler: PgBouncer connects to the server again\n")
        self.failure = replace(previous or Failure(error, time.monotonic()), error=error) if error else None
        # Only the resolver announces attempts.
        self._is_proven = not error and self._pgbouncer.resolver is not None

    def _error(self, socket: str) -> str | None:
        """Return why one process cannot connect; empty if it can, and None if that is unknown."""
        environment = self._pgbouncer.environment
        if environment["PGUSER"] in self._connected_users(socket):
            return ""
        needs_writes = flag(environment, WRITABLE, default=False)
        if self._is_paused(socket) or not self._pgbouncer.server.state().is_usable(needs_writes=needs_writes):
            return None
        # PgBouncer closes the server connection of a client that leaves in a transaction.
        error = self._send(socket, _DATABASE, "SELECT" if pool_mode(environment) == "statement" else "BEGIN")
        if error is None:
            is_held = self._is_paused(socket) or self._connected_users(socket)
            return None if is_held else f"no connection within {TIMEOUT} s"
        is_refused_here = error and ("max_client_conn" in error or self._send(socket, "pgbouncer", "SHOW STATE") != "")
        return None if is_refused_here else error

    def _connected_users(self, socket: str) -> set[str]:
        (pools,) = console.show(socket, self._pgbouncer.port, "POOLS")
        connected = (pool for pool in pools if any(int(pool[f"sv_{state}"]) for state in ("active", "idle", "used")))
        return {pool["user"] for pool in connected if pool["database"] == _DATABASE}

    def _is_paused(self, socket: str) -> bool:
        state, databases = console.show(socket, self._pgbouncer.port, "STATE", "DATABASES")
        is_held = any("1" in (one["paused"], one["disabled"]) for one in databases if one["name"] == _DATABASE)
        return is_held or {"key": "active", "value": "no"} in state

    def _send(self, socket: str, database: str, command: str) -> str | None:
        """Run a command through PgBouncer. Return its error; empty on success, and None if it has not answered."""
        psql = ("psql", "-X", "-q", "-w", "-h", socket, "-p", self._pgbouncer.port, "-d", database, "-c", command)
        try:
            ended = subprocess.run(
                psql,
                env=self._pgbouncer.environment,
                stdin=subprocess.DEVNULL,
                capture_output=True,
                timeout=TIMEOUT,
                check=False,
            )
        except subprocess.TimeoutExpired:
            return None
        if not ended.returncode:
            return ""
        line = ended.stderr.decode("ascii", "replace").strip().partition("\n")[0]
        message = re.sub(r"^.*?(FATAL|ERROR): +", "", line)
        return re.sub(r"[^ -~]", "?", message)[:LONGEST_ERROR] or f"psql has exited with status {ended.returncode}"
