"""The archiver's socket server, with one request per connection. ``ask`` is the client.

A request is ``push NAME``, ``fetch NAME TARGET`` or ``restore NAME TARGET`` (a fetch with long retries). The response
is a digit and a message: 0 for success, 1 if the archive has no such file, 2 for failure. The request
``compare`` gets 1 if the server may lack WAL of a tail.
"""

from __future__ import annotations

import contextlib
import logging
import os
import socketserver
import threading
import time
from pathlib import Path
from typing import Protocol

from pgarchive.archiver.service import Service
from pgarchive.errors import ArchiveError, Missing
from pgarchive.ownership import heartbeat
from pgarchive.system import allocator

logger = logging.getLogger(__name__)

LONGEST_QUESTION = 4096
TICK = 1.0
"""Seconds until a start or a promotion of the server is noticed."""


class Requests(Protocol):
    """What a client can ask for. ``Service`` describes the methods."""

    def push(self, name: str) -> None: ...

    def fetch(self, name: str, target: Path, *, patiently: bool) -> None: ...


class Server(socketserver.ThreadingUnixStreamServer):
    """Answers on a Unix socket that only its own user may open."""

    daemon_threads = True
    request_queue_size = 64

    def __init__(self, socket: Path, service: Requests) -> None:
        self.service = service
        socket.unlink(missing_ok=True)
        previous = os.umask(0o177)
        try:
            super().__init__(str(socket), _Handler)
        finally:
            os.umask(previous)


def watch(service: Service) -> None:
    """Check the archive and release freed buffers in a background thread: periodically, and when the server changes."""

    def check() -> None:
        while True:
            state, due = service.server_state(), time.monotonic() + heartbeat.INTERVAL
            service.check()
            allocator.trim()
            while time.monotonic() < due and service.server_state() == state:
                time.sleep(TICK)

    threading.Thread(target=check, daemon=True, name="watch").start()


class _Handler(socketserver.BaseRequestHandler):
    server: Server

    def handle(self) -> None:
        question = self.request.recv(LONGEST_QUESTION).decode()
        answer = _answer(self.server.service, question)
        # A client that has disconnected will retry.
        with contextlib.suppress(OSError):
            self.request.sendall(answer.encode())


def _answer(service: Requests, question: str) -> str:
    verb, _, arguments = question.partition(" ")
    name, _, target = arguments.partition(" ")
    try:
        if verb == "push":
            service.push(name)
        elif verb in ("fetch", "restore"):
            service.fetch(name, Path(target), patiently=verb == "restore")
        elif verb == "compare" and isinstance(service, Service):
            return "1" if service.may_lack_tail() else "0"
        else:
            return f"2unknown request {verb!r}"
    except Missing as error:
        return f"1{error}"
    except (ArchiveError, OSError) as error:
        return f"2{error}"
    except Exception:
        logger.exception("cannot answer %r", question)
        return "2the archiver failed; see its log"
    return "0"
