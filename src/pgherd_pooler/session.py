"""A lasting session of the pooler's role, for queries that are too frequent for a login each."""

from __future__ import annotations

import contextlib
import select
import subprocess
from dataclasses import dataclass

from pgherd_pooler.server import USUAL_ISOLATION, Server

APPLICATION = "pgherd pooler"
"""The diagnosis recognizes the pooler's statements by this name."""
ANSWERS_WITHIN, ENDS_WITHIN = 10.0, 1.0


@dataclass
class Session:
    """Logs in at the first query. Only one thread may use it."""

    server: Server
    _psql: subprocess.Popen[bytes] | None = None

    def value(self, query: str) -> str:
        """Return the result of a query with one value of one line. Raises OSError, and then the session is closed."""
        if self._psql is not None:
            # The server may have ended the session since the previous query.
            with contextlib.suppress(OSError):
                return self._send(self._psql, query)
        self._psql = subprocess.Popen(
            ("psql", "-X", "-A", "-t", "-q", "-w", "-v", "ON_ERROR_STOP=1", "-d", self.server.connection_string),
            env={**self.server.environment, "PGAPPNAME": APPLICATION, "PGCLIENTENCODING": "UTF8"},
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
        )
        return self._send(self._psql, f"{USUAL_ISOLATION}; {query}")

    def close(self) -> None:
        psql, self._psql = self._psql, None
        if psql is not None:
            # The end of its input makes psql disconnect cleanly.
            with contextlib.suppress(subprocess.TimeoutExpired):
                psql.communicate(timeout=ENDS_WITHIN)
            psql.kill()
            psql.wait()

    def _send(self, psql: subprocess.Popen[bytes], query: str) -> str:
        assert psql.stdin is not None
        assert psql.stdout is not None
        line = b""
        with contextlib.suppress(BrokenPipeError):
            psql.stdin.write(f"{query};\n".encode())
        while not line.endswith(b"\n"):
            is_readable = select.select([psql.stdout], [], [], ANSWERS_WITHIN)[0]
            if not (part := psql.stdout.read(65536) if is_readable else b""):
                self.close()
                raise ConnectionError("the server has refused the login or the query, or has not answered")
            line += part
        return line.decode(errors="replace").rstrip("\n")
