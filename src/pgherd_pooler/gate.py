"""HTTP endpoint with which the operator pauses clients and changes settings.

::

    GET  /                       returns a nonce, valid for one request
    POST /pause?seconds=15       queues new transactions; answers when the running ones have finished,
                                 or with "busy" after DRAIN_TIMEOUT
    POST /resume                 resumes as soon as the server behind the Service accepts writes
    GET  /settings               returns the changeable variables as JSON
    POST /settings?NAME=VALUE    changes them until the container restarts

Invariant: the gate reopens on its own after the requested time. If the caller dies, clients only wait a little longer.

POST requests are signed with the pooler role's password: ``Authorization: HMAC-SHA256 <nonce> <digest>``. The digest
covers the nonce, a space, and the path with its query. So the password is never sent, and requests cannot be replayed.
"""

from __future__ import annotations

import contextlib
import hashlib
import hmac
import json
import secrets
import signal
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler
from urllib.parse import parse_qsl, urlsplit

from pgherd_pooler.configuration import SettingError, pool_mode
from pgherd_pooler.listener import Listener
from pgherd_pooler.pgbouncer import PgBouncer
from pgherd_pooler.server import State

PORT = 8008
"""Default port. In a pod where Patroni already uses it, ``CONNECTION_POOLER_GATE_PORT`` sets another."""
MAX_PAUSE = 120.0
DRAIN_TIMEOUT = 5.0
"""Seconds that running transactions get to finish. The switchover aborts the remaining ones."""
POLL_INTERVAL = 0.05


@dataclass
class Gate:
    """Pauses clients between transactions: server connections are closed, and the resolver permits no new ones.

    Without a resolver, PgBouncer's own pause does both.
    """

    pgbouncer: PgBouncer
    _opens: threading.Timer | None = None
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def close(self, seconds: float) -> bool:
        """Pause for at most ``seconds``. Return True if all transactions have finished."""
        with self._lock:
            if self._opens is not None:
                self._opens.cancel()
            self._opens = threading.Timer(min(seconds, MAX_PAUSE), self._resume)
            self._opens.daemon = True
            self._opens.start()
            if self.pgbouncer.resolver is None:
                self.pgbouncer.send(signal.SIGUSR1)
            else:
                self.pgbouncer.resolver.hold()
        deadline = time.monotonic() + min(DRAIN_TIMEOUT, seconds)
        while time.monotonic() < deadline:
            with self._lock, contextlib.suppress(OSError):
                if self._opens is None:
                    break
                # In each round, because a reload of the configuration undoes it.
                self.pgbouncer.close_server_connections()
                if not self.pgbouncer.has_server_connections():
                    return True
            time.sleep(POLL_INTERVAL)
        return False

    def open(self) -> None:
        """Resume once the server accepts writes or the pause has expired."""
        while self._opens is not None and self.pgbouncer.server.state() is not State.WRITABLE:
            time.sleep(POLL_INTERVAL)
        self._resume()

    @contextlib.contextmanager
    def unchanged(self) -> Iterator[bool]:
        """Keep the gate as it is during the block. Yields True if it is open, or is opening."""
        # Opening holds the lock until PgBouncer answers, which a stopped one never does.
        is_locked = self._lock.acquire(timeout=POLL_INTERVAL)
        try:
            yield self._opens is None
        finally:
            if is_locked:
                self._lock.release()

    def _resume(self) -> None:
        with self._lock:
            if self._opens is None:
                return
            self._opens.cancel()
            self._opens = None
            if self.pgbouncer.resolver is not None:
                self.pgbouncer.resolver.release()
            # A PgBouncer that does not answer may just be busy, and must not stay paused.
            while True:
                with contextlib.suppress(OSError):
                    self.pgbouncer.keep_server_connections()
                    break
                time.sleep(POLL_INTERVAL)
            if self.pgbouncer.resolver is None:
                self.pgbouncer.send(signal.SIGUSR2)


def serve(gate: Gate, address: tuple[str, int], password: str) -> Listener:
    """Serve in a background thread. Raises OSError if the port is in use."""

    class Bound(_Handler):
        pass

    Bound.gate, Bound.password, Bound.nonces = gate, password.encode(), {}
    server = Listener(address, Bound)
    threading.Thread(target=server.serve_forever, name="gate", daemon=True).start()
    return server


class _Handler(BaseHTTPRequestHandler):
    gate: Gate
    password: bytes
    nonces: dict[str, float]
    """Nonce → expiry time."""

    def do_GET(self) -> None:
        if self.path == "/settings":
            self._answer(200, json.dumps(self.gate.pgbouncer.changeable()))
            return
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
        query = dict(parse_qsl(url.query, keep_blank_values=True))
        if url.path == "/pause" and pool_mode(self.gate.pgbouncer.environment) == "session":
            self._answer(409, "sessions cannot be paused; use the transaction mode")
        elif url.path == "/pause":
            self._answer(200, "paused" if self.gate.close(float(query.get("seconds") or 15)) else "busy")
        elif url.path == "/resume":
            self.gate.open()
            self._answer(200, "open")
        elif url.path == "/settings":
            self._change(query)
        else:
            self._answer(404, "unknown path; use /pause, /resume or /settings")

    def _change(self, variables: dict[str, str]) -> None:
        try:
            self.gate.pgbouncer.change(variables)
        except SettingError as error:
            self._answer(400, str(error))
        except OSError as error:
            self._answer(503, f"PgBouncer did not reload: {error}")
        else:
            self._answer(200, "changed")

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
        """Log nothing, because the operator asks for the settings in every pass."""


def sign(password: bytes, nonce: str, path: str) -> str:
    """Return the digest of a request."""
    return hmac.new(password, f"{nonce} {path}".encode(), hashlib.sha256).hexdigest()
