"""HTTP endpoint with which the operator pauses clients and changes settings.

::

    GET  /                       returns a nonce, valid for one request
    POST /prepare                makes a pause in the next seconds take effect sooner; clients keep working
    POST /pause?seconds=15       queues new transactions; answers when the running ones have finished,
                                 or with "busy" after DRAIN_TIMEOUT
    POST /resume                 resumes as soon as the server behind the Service is usable
    POST /wait                   answers when the pause has ended
    GET  /settings               returns the changeable variables as JSON
    POST /settings?NAME=VALUE    changes them until the container restarts

With ``&until=``, a pause also ends by itself, when the right server is usable:

* ``other-server``: its postmaster has another start time than at the pause.
* A number: it has this system identifier. A restart or a failover on other data does not count.
* ``resume``: none is the right one.

The answer names the condition that applies, as in "paused until other-server". That is ``resume`` if the gate cannot
tell the servers apart.

Each answer has the header ``Server-Unreachable-Seconds``, which is 0 while the server accepts connections. If the pod
reaches the server and PgBouncer does not, the header ``PgBouncer-Error`` has the cause.

In session mode, a pause queues only new sessions. The others work until their server stops.

Invariant: the gate reopens on its own after the requested time. If the caller dies, clients only wait a little longer.

POST requests are signed with the pooler role's password: ``Authorization: HMAC-SHA256 <nonce> <digest>``. The digest
covers the nonce, a space, and the path with its query. So the password is never sent, and requests cannot be replayed.
"""

from __future__ import annotations

import contextlib
import hashlib
import hmac
import json
import math
import secrets
import signal
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler
from urllib.parse import parse_qsl, urlsplit

from pgherd_pooler.configuration import SettingError, flag, keeps_sessions
from pgherd_pooler.listener import Listener
from pgherd_pooler.pgbouncer import WRITABLE, PgBouncer, until_answered
from pgherd_pooler.server import START_TIME, SYSTEM_IDENTIFIER, Answer, State
from pgherd_pooler.trial import Trial

PORT = 8008
"""Default port. In a pod where Patroni already uses it, ``CONNECTION_POOLER_GATE_PORT`` sets another."""
MAX_PAUSE = 120.0
DRAIN_TIMEOUT = 5.0
"""Seconds that running transactions get to finish. The switchover aborts the remaining ones."""
SESSION_DRAIN_TIMEOUT = 0.5
"""The same for sessions. It suits clients that connect for one request. The others would stay for hours."""
POLL_INTERVAL = 0.05
MAINTENANCE_INTERVAL = 0.4
"""Seconds in which PgBouncer visits each idle server connection. It does so three times a second."""
PREPARED_FOR = 5.0
RESUME, OTHER_SERVER = "resume", "other-server"
UNREACHABLE, ERROR = "Server-Unreachable-Seconds", "PgBouncer-Error"


@dataclass
class Gate:
    """Pauses clients between transactions: server connections are closed, and the resolver permits no new ones.

    Without a resolver, PgBouncer's own pause does both.
    """

    pgbouncer: PgBouncer
    trial: Trial
    _opens: threading.Timer | None = None
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def prepare(self) -> None:
        """Spare the next pause its wait for PgBouncer to close the idle server connections."""
        undo = threading.Timer(PREPARED_FOR, until_answered, [self.pgbouncer.trust_idle_connections])
        undo.daemon = True
        undo.start()
        with contextlib.suppress(OSError):
            self.pgbouncer.distrust_idle_connections()
        time.sleep(MAINTENANCE_INTERVAL)

    def close(self, seconds: float) -> threading.Timer:
        """Pause for at most ``seconds``, instead of any earlier pause. The returned timer stands for this pause."""
        pause: threading.Timer = threading.Timer(min(seconds, MAX_PAUSE), lambda: self._resume(pause))
        pause.daemon = True
        with self._lock:
            if self._opens is not None:
                self._opens.cancel()
            self._opens = pause
            pause.start()
            if self.pgbouncer.resolver is None:
                self.pgbouncer.send(signal.SIGUSR1)
            else:
                self.pgbouncer.resolver.hold()
        return pause

    def drain(self) -> bool:
        """Close the server connections of a paused gate. Return True if all transactions have finished in time."""
        began = time.monotonic()
        timeout = SESSION_DRAIN_TIMEOUT if keeps_sessions(self.pgbouncer.environment) else DRAIN_TIMEOUT
        while (waited := time.monotonic() - began) < timeout:
            with self._lock, contextlib.suppress(OSError):
                if self._opens is None:
                    break
                # In each round, because a reload of the configuration undoes it.
                self.pgbouncer.close_server_connections()
                if not self.pgbouncer.can_run_transactions():
                    return True
            # Most transactions end within milliseconds, and all other clients wait for this loop.
            time.sleep(min(POLL_INTERVAL, 0.005 + waited / 10))
        return False

    def end_by_itself(self, pause: threading.Timer, until: str) -> bool:
        """Watch for the server that ends the pause. Return False if it could not be recognized."""
        server = self.pgbouncer.server
        if until == OTHER_SERVER and (noted := server.ask(START_TIME).value):
            self._watch(pause, START_TIME, lambda start_time: start_time not in ("", noted))
        elif until.isdecimal() and server.ask(SYSTEM_IDENTIFIER).state is not State.DENIED:
            self._watch(pause, SYSTEM_IDENTIFIER, lambda identifier: identifier == until)
        else:
            return False
        return True

    def open(self) -> None:
        """Resume once any server is usable or the pause has expired."""
        if (pause := self._opens) is not None:
            self._resume_when(pause, "NULL", lambda _: True)

    def is_open(self) -> bool:
        return self._opens is None

    def wait(self) -> None:
        """Return when the gate is open."""
        while not self.is_open():
            time.sleep(POLL_INTERVAL)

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

    def _watch(self, pause: threading.Timer, expression: str, is_right: Callable[[str], bool]) -> None:
        threading.Thread(target=self._resume_when, args=(pause, expression, is_right), daemon=True).start()

    def _resume_when(self, pause: threading.Timer, expression: str, is_right: Callable[[str], bool]) -> None:
        """End the pause when a usable server has the right value of the SQL expression."""
        while self._opens is pause:
            answer = self.pgbouncer.server.ask(expression)
            # Only the primary's pooler is paused. It needs writes, unless the operator has said otherwise.
            needs_writes = flag(self.pgbouncer.environment, WRITABLE, default=True)
            if answer.state.is_usable(needs_writes=needs_writes) and is_right(answer.value):
                self._resume(pause, answer)
            else:
                time.sleep(POLL_INTERVAL)

    def _resume(self, pause: threading.Timer, check: Answer | None = None) -> None:
        with self._lock:
            if self._opens is not pause:
                return
            pause.cancel()
            self._opens = None
            if self.pgbouncer.resolver is not None:
                self.pgbouncer.resolver.release(check)
            until_answered(self.pgbouncer.keep_server_connections)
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
        if url.path == "/pause":
            self._pause(float(query.get("seconds") or 15), query.get("until", ""))
        elif url.path == "/prepare":
            self.gate.prepare()
            self._answer(200, "prepared")
        elif url.path == "/wait":
            self.gate.wait()
            self._answer(200, "open")
        elif url.path == "/resume":
            self.gate.open()
            self._answer(200, "open")
        elif url.path == "/settings":
            self._change(query)
        else:
            self._answer(404, "unknown path; use /prepare, /pause, /resume, /wait or /settings")

    def _pause(self, seconds: float, until: str) -> None:
        pause = self.gate.close(seconds)
        condition = until if self.gate.end_by_itself(pause, until) else RESUME
        outcome = "paused" if self.gate.drain() else "busy"
        self._answer(200, f"{outcome} until {condition}" if until else outcome)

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
        seconds, failure = self.gate.pgbouncer.server.unreachable_for, self.gate.trial.failure
        if failure is not None and not seconds:
            seconds = time.monotonic() - failure.since
            self.send_header(ERROR, failure.error)
        self.send_header(UNREACHABLE, str(math.ceil(seconds)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        """Log nothing, because the operator asks for the settings in every pass."""


def sign(password: bytes, nonce: str, path: str) -> str:
    """Return the digest of a request."""
    return hmac.new(password, f"{nonce} {path}".encode(), hashlib.sha256).hexdigest()
