"""Keeps clients waiting between two transactions while another member takes over.

::

    GET  /                    a nonce, good for one request
    POST /pause?seconds=15    let transactions end, keep new ones waiting; answers when all have ended, or at once
                              with "busy" when some go on after PATIENCE
    POST /resume              go on, as soon as the service leads to a server that takes writes

Invariant: the gate opens by itself after the seconds that were asked for. Whoever closed it may die: clients then wait
a little longer, and never for ever.

A request is signed with the password of the poolers' role: ``Authorization: HMAC-SHA256 <nonce> <digest>``, the digest
over nonce, space and path with its query. So neither the password nor anything that could be sent again is on the wire.
"""

from __future__ import annotations

import hashlib
import hmac
import secrets
import subprocess
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

PORT = 8008
"""In a pod of its own. Beside Patroni, which has that port, ``CONNECTION_POOLER_GATE_PORT`` names another."""
LONGEST = 120.0
PATIENCE = 5.0
"""Seconds for transactions to end. Those that go on are cut off by whatever the gate was closed for."""
EVERY = 0.05
NO_CONNECTION = 2
"""How psql ends when it did not reach PgBouncer, which may be busy. It may not stay closed for that."""
WRITABLE = "SELECT NOT pg_catalog.pg_is_in_recovery()"


@dataclass
class Gate:
    """``sockets`` are those of the PgBouncer processes: the user that runs them administers them there, at ``port``.

    ``environment`` has ``PGHOST``, ``PGUSER`` and ``PGPASSWORD``, for a look at the server behind the service.
    """

    sockets: Sequence[str]
    port: str
    environment: Mapping[str, str] = field(repr=False)
    _closing: list[subprocess.Popen[bytes]] = field(default_factory=list)
    _opens: threading.Timer | None = None
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def close(self, seconds: float) -> bool:
        """Close it for that long at most; whether all transactions have ended."""
        with self._lock:
            if self._opens is not None:
                self._opens.cancel()
            else:
                self._closing = [self._console(socket, "PAUSE") for socket in self.sockets]
            self._opens = threading.Timer(min(seconds, LONGEST), self._go_on)
            self._opens.daemon = True
            self._opens.start()
        deadline = time.monotonic() + min(PATIENCE, seconds)
        while any(process.poll() is None for process in self._closing):
            if time.monotonic() > deadline:
                return False
            time.sleep(EVERY)
        return True

    def open(self) -> None:
        """Open it when a write would succeed, or its time is over."""
        while self._opens is not None and not self._is_writable():
            time.sleep(EVERY)
        self._go_on()

    def _go_on(self) -> None:
        with self._lock:
            if self._opens is not None:
                self._opens.cancel()
                self._opens = None
                # A PAUSE that is late must not come after the RESUME: nobody would ever end it.
                for process in self._closing:
                    process.kill()
                    process.wait()
                for socket in self.sockets:
                    while self._console(socket, "RESUME").wait() == NO_CONNECTION:
                        time.sleep(EVERY)

    def _console(self, socket: str, command: str) -> subprocess.Popen[bytes]:
        return _psql(
            self.environment, "-h", socket, "-p", self.port, "-U", "pgbouncer", "-d", "pgbouncer", "-c", command
        )

    def _is_writable(self) -> bool:
        return _psql(self.environment, "-d", "postgres", "-c", WRITABLE).communicate()[0].strip() == b"t"


def answers(environment: Mapping[str, str]) -> bool:
    """Whether the server behind the service lets the poolers' role in."""
    return _psql(environment, "-d", "postgres", "-c", "SELECT 1").communicate()[0].strip() == b"1"


def _psql(environment: Mapping[str, str], *arguments: str) -> subprocess.Popen[bytes]:
    environment = {**environment, "PGCONNECT_TIMEOUT": "2", "PGSSLMODE": "prefer"}
    command = ("psql", "-X", "-A", "-t", "-q", *arguments)
    return subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)


def serve(gate: Gate, address: tuple[str, int], password: str) -> ThreadingHTTPServer:
    """Listen in a thread of its own. Raises OSError when the port is taken."""

    class Bound(_Handler):
        pass

    Bound.gate, Bound.password, Bound.nonces = gate, password.encode(), {}
    server = ThreadingHTTPServer(address, Bound)
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, name="gate", daemon=True).start()
    return server


class _Handler(BaseHTTPRequestHandler):
    gate: Gate
    password: bytes
    nonces: dict[str, float]
    """Nonce → until when it is good."""

    def do_GET(self) -> None:
        now = time.monotonic()
        for nonce in [nonce for nonce, until in self.nonces.items() if until < now]:
            self.nonces.pop(nonce, None)
        nonce = secrets.token_hex(16)
        self.nonces[nonce] = now + 10
        self._answer(200, nonce)

    def do_POST(self) -> None:
        if not self._is_signed():
            self._answer(401, "not signed with the password of the poolers' role")
            return
        url = urlsplit(self.path)
        if url.path == "/pause":
            seconds = float(parse_qs(url.query).get("seconds", ["15"])[0])
            self._answer(200, "paused" if self.gate.close(seconds) else "busy")
        elif url.path == "/resume":
            self.gate.open()
            self._answer(200, "open")
        else:
            self._answer(404, "there are /pause and /resume")

    def _is_signed(self) -> bool:
        scheme, nonce, digest = (self.headers.get("Authorization", "") + "  ").split(" ")[:3]
        fresh = self.nonces.pop(nonce, 0.0) > time.monotonic()
        return scheme == "HMAC-SHA256" and fresh and hmac.compare_digest(digest, sign(self.password, nonce, self.path))

    def _answer(self, code: int, text: str) -> None:
        body = f"{text}\n".encode()
        self.send_response(code)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        """Nothing: PgBouncer itself logs PAUSE and RESUME."""


def sign(password: bytes, nonce: str, path: str) -> str:
    """The digest of a request."""
    return hmac.new(password, f"{nonce} {path}".encode(), hashlib.sha256).hexdigest()
