"""HTTP endpoint that pauses clients between transactions during a switchover.

::

    GET  /                    returns a nonce, valid for one request
    POST /pause?seconds=15    queues new transactions; answers when the running ones have finished,
                              or with "busy" after DRAIN_TIMEOUT
    POST /resume              resumes as soon as the server behind the Service accepts writes

Invariant: the gate reopens on its own after the requested time. If the caller dies, clients only wait a little longer.

Requests are signed with the pooler role's password: ``Authorization: HMAC-SHA256 <nonce> <digest>``. The digest covers
the nonce, a space, and the path with its query. So the password is never sent, and requests cannot be replayed.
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
"""Default port. In a pod where Patroni already uses it, ``CONNECTION_POOLER_GATE_PORT`` sets another."""
MAX_PAUSE = 120.0
DRAIN_TIMEOUT = 5.0
"""Seconds that running transactions get to finish. The switchover aborts the remaining ones."""
POLL_INTERVAL = 0.05
NO_CONNECTION = 2
"""Exit status of psql if it cannot connect. PgBouncer may just be busy, and must not stay paused."""
WRITABLE = "SELECT NOT pg_catalog.pg_is_in_recovery()"


@dataclass
class Gate:
    """Pauses and resumes the PgBouncer processes through their admin consoles at ``sockets`` and ``port``.

    ``environment`` has ``PGHOST``, ``PGUSER`` and ``PGPASSWORD`` for checking the server behind the Service.
    """

    sockets: Sequence[str]
    port: str
    environment: Mapping[str, str] = field(repr=False)
    _closing: list[subprocess.Popen[bytes]] = field(default_factory=list)
    _opens: threading.Timer | None = None
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def close(self, seconds: float) -> bool:
        """Pause for at most ``seconds``. Return True if all transactions have finished."""
        with self._lock:
            if self._opens is not None:
                self._opens.cancel()
            else:
                self._closing = [self._console(socket, "PAUSE") for socket in self.sockets]
            self._opens = threading.Timer(min(seconds, MAX_PAUSE), self._resume)
            self._opens.daemon = True
            self._opens.start()
        deadline = time.monotonic() + min(DRAIN_TIMEOUT, seconds)
        while any(process.poll() is None for process in self._closing):
            if time.monotonic() > deadline:
                return False
            time.sleep(POLL_INTERVAL)
        return True

    def open(self) -> None:
        """Resume once the server accepts writes or the pause has expired."""
        while self._opens is not None and not self._is_writable():
            time.sleep(POLL_INTERVAL)
        self._resume()

    def _resume(self) -> None:
        with self._lock:
            if self._opens is not None:
                self._opens.cancel()
                self._opens = None
                # A delayed PAUSE must not arrive after the RESUME, because nothing would undo it.
                for process in self._closing:
                    process.kill()
                    process.wait()
                for socket in self.sockets:
                    while self._console(socket, "RESUME").wait() == NO_CONNECTION:
                        time.sleep(POLL_INTERVAL)

    def _console(self, socket: str, command: str) -> subprocess.Popen[bytes]:
        return _psql(
            self.environment, "-h", socket, "-p", self.port, "-U", "pgbouncer", "-d", "pgbouncer", "-c", command
        )

    def _is_writable(self) -> bool:
        return _psql(self.environment, "-d", "postgres", "-c", WRITABLE).communicate()[0].strip() == b"t"


def answers(environment: Mapping[str, str]) -> bool:
    """Return True if the pooler role can log in to the server behind the Service."""
    return _psql(environment, "-d", "postgres", "-c", "SELECT 1").communicate()[0].strip() == b"1"


def _psql(environment: Mapping[str, str], *arguments: str) -> subprocess.Popen[bytes]:
    environment = {**environment, "PGCONNECT_TIMEOUT": "2", "PGSSLMODE": "prefer"}
    command = ("psql", "-X", "-A", "-t", "-q", *arguments)
    return subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)


def serve(gate: Gate, address: tuple[str, int], password: str) -> ThreadingHTTPServer:
    """Serve in a background thread. Raises OSError if the port is in use."""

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
    """Nonce → expiry time."""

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
            self._answer(404, "unknown path; use /pause or /resume")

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
        """Log nothing: PgBouncer itself logs PAUSE and RESUME."""


def sign(password: bytes, nonce: str, path: str) -> str:
    """Return the digest of a request."""
    return hmac.new(password, f"{nonce} {path}".encode(), hashlib.sha256).hexdigest()
