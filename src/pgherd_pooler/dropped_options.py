"""Warns about the startup options that PgBouncer drops, such as ``-c search_path=…`` in ``PGOPTIONS``.

PgBouncer names them only in its debug messages. So it runs with those, and its log passes through this filter. Debug
messages can hold values, and are never forwarded. They also report each query, so a busy process writes them only
during the first part of each period.

``track_extra_parameters`` is no remedy. It drops all settings that the server does not report, such as timeouts. And it
restores a client's old values after the server's defaults have changed, which would undo the read-only mode of a full
volume.
"""

from __future__ import annotations

import contextlib
import fcntl
import re
import sys
import threading
import time
from collections import deque
from typing import IO, NoReturn

from pgherd_pooler import console

PERIOD, MOST_LINES = 60.0, 10_000
"""Seconds, and the debug messages after which they are off for that long. A query causes about four."""
MOST_NAMES = 100
PIPE_SIZE = 2**20
HARMLESS = b"extra_float_digits"
"""Drivers send it. Since PostgreSQL 12, all values above 0 have the effect of the default."""
_DEBUG = re.compile(rb"[^\[]*\[\d+\] (?:DEBUG|NOISE) ")
_DROPPED = re.compile(rb"C-\w+: \S*@(\S+) ignoring startup parameter(?: from options)?: ([\w.$-]{1,100})=")
_DISABLED = re.compile(rb"[^\[]*\[\d+\] LOG DISABLE '(.+)' command issued$")
WARNING = (
    "pooler: dropped the startup option {name} of the client {client}, because pooled connections cannot keep it. "
    "To fix: use ALTER ROLE or SET LOCAL. spec.connectionPooler.startupOptions: refuse rejects such logins\n"
)


class LogFilter:
    """Forwards the log of the PgBouncer at ``socket`` to standard error. Each option is named once."""

    def __init__(self, log: IO[bytes], socket: str, port: str) -> None:
        self._log, self._socket, self._port = log, socket, port
        self.disabled: deque[str] = deque(maxlen=MOST_NAMES)
        """The databases of recent ``DISABLE`` commands."""
        self._named = {HARMLESS}
        self._lines = 0
        self._is_busy = threading.Event()
        self._reader = threading.Thread(target=self._forward, name="log", daemon=True)

    def start(self) -> None:
        with contextlib.suppress(OSError):
            fcntl.fcntl(self._log, fcntl.F_SETPIPE_SZ, PIPE_SIZE)
        self._reader.start()
        # Not in the reader, because PgBouncer does not answer while its pipe is full.
        threading.Thread(target=self._limit, name="log-limit", daemon=True).start()

    def finish(self) -> None:
        """Forward the last lines of a process that has exited."""
        self._reader.join(console.TIMEOUT)

    def _forward(self) -> None:
        is_debug = False
        for line in self._log:
            if debug := _DEBUG.match(line):
                self._note(line[debug.end() :])
            elif disabled := _DISABLED.match(line):
                self.disabled.append(disabled[1].decode(errors="replace"))
            # A tab marks the further lines of a message.
            is_debug = bool(debug) or (is_debug and line.startswith(b"\t"))
            if not is_debug:
                _write(line.decode(errors="replace"))

    def _note(self, message: bytes) -> None:
        self._lines += 1
        if self._lines > MOST_LINES:
            self._is_busy.set()
        dropped = _DROPPED.match(message)
        if dropped and dropped[2] not in self._named and len(self._named) <= MOST_NAMES:
            self._named.add(dropped[2])
            _write(WARNING.format(name=dropped[2].decode(), client=dropped[1].decode(errors="replace")))

    def _limit(self) -> NoReturn:
        while True:
            self._lines = 0
            self._is_busy.clear()
            if self._is_busy.wait(PERIOD):
                self._set_verbose(0)
                time.sleep(PERIOD)
                self._set_verbose(1)

    def _set_verbose(self, level: int) -> None:
        while True:
            with contextlib.suppress(OSError):
                console.run(self._socket, self._port, f"SET verbose = {level}")
                return
            time.sleep(console.TIMEOUT)


def _write(text: str) -> None:
    """A failed write must not end the reader, or PgBouncer would wait for it."""
    with contextlib.suppress(OSError):
        sys.stderr.write(text)
