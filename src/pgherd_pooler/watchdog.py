"""Resumes a PgBouncer that was left paused, disabled or stopped. Its port stays open, so no probe would notice.

PgBouncer is asked for its state. A trial query could not tell a pause from a busy pool or a missing server.

Invariant: no repair ends a session, and the gate's pause is left alone.
"""

from __future__ import annotations

import contextlib
import signal
import sys
import time

from pgherd_pooler import console
from pgherd_pooler.configuration import number
from pgherd_pooler.gate import Gate

LONGEST_PAUSE = "CONNECTION_POOLER_LONGEST_PAUSE"
"""Variable: seconds after which a pause is ended. 0 never ends one."""
_WAKE = "SIGCONT and SIGUSR2"
"""The repair that needs no console. It ends ``SIGSTOP``, ``SUSPEND`` and ``PAUSE``."""
_UNDO = {"paused": "RESUME", "disabled": "ENABLE"}
"""Column of ``SHOW DATABASES`` → the command that clears it. ``KILL`` also pauses."""


class Watchdog:
    """Raises SettingError if its variable is invalid."""

    def __init__(self, gate: Gate) -> None:
        self._gate, self._pgbouncer = gate, gate.pgbouncer
        self.patience = number(self._pgbouncer.environment, LONGEST_PAUSE, 60)
        self._needed_since: dict[tuple[int, str], float] = {}

    def check(self) -> None:
        """Ask each process, and make the repairs that have been needed for long enough."""
        if not self.patience:
            return
        now = time.monotonic()
        for process, socket in enumerate(self._pgbouncer.sockets):
            # A disabled database gets no clients, so the console may never list it.
            logged = {_command("ENABLE", name): True for name in self._pgbouncer.take_disabled(process)}
            for repair, is_needed in (logged | _repairs(socket, self._pgbouncer.port)).items():
                if is_needed:
                    self._needed_since.setdefault((process, repair), now)
                else:
                    self._needed_since.pop((process, repair), None)
        for key in [key for key, since in self._needed_since.items() if now >= since + self.patience]:
            with self._gate.unchanged() as is_open:
                if is_open:
                    del self._needed_since[key]
                    self._repair(*key)

    def _repair(self, process: int, repair: str) -> None:
        with contextlib.suppress(OSError):
            if repair == _WAKE:
                self._pgbouncer.children[process].send_signal(signal.SIGCONT)
                self._pgbouncer.children[process].send_signal(signal.SIGUSR2)
            else:
                console.run(self._pgbouncer.sockets[process], self._pgbouncer.port, repair)
            sys.stderr.write(f"pooler: sent {repair}, because PgBouncer held clients back for {self.patience} s\n")


def _repairs(socket: str, port: str) -> dict[str, bool]:
    """Return whether each repair is needed. Unknown ones are omitted: PgBouncer lists only databases in use."""
    try:
        state, databases = console.show(socket, port, "STATE", "DATABASES")
    except (TimeoutError, BlockingIOError):
        return {_WAKE: True}
    except OSError:
        return {}
    repairs = {_WAKE: {"key": "active", "value": "no"} in state}
    for database in databases:
        repairs |= {_command(verb, database["name"]): database[column] == "1" for column, verb in _UNDO.items()}
    return repairs


def _command(verb: str, database: str) -> str:
    escaped = database.replace('"', '""')
    return f'{verb} "{escaped}"'
