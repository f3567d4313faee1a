"""Keeps clients waiting while there is no usable server.

PgBouncer queues its clients while it connects to the server. But after one failed attempt, it disconnects every client
that sends a query ("server login has been failing"), and no command from outside can arrive before that attempt.

So no attempt may fail. PgBouncer looks up the server's name before each one, and asks this name server, which answers
only when the server is usable. Queries and results do not pass through here.

Invariant: an answer rests on a check that began after its question arrived.

An attempt still fails if the server dies within the milliseconds of that very login. The clients of that pool then get
errors until the server is back.

Each new server connection costs one more login. A relay between PgBouncer and PostgreSQL would slow down every query,
and a patched PgBouncer would exclude the distributions' packages.
"""

from __future__ import annotations

import contextlib
import ipaddress
import re
import socket
import struct
import sys
import threading
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import NoReturn

from pgherd_pooler.server import Answer, Server, State

NAME = "server.pooler.internal"
OLDEST_C_ARES = (1, 22)
"""From this version, PgBouncer's DNS library accepts a name server with a port."""
SHORTEST_INTERVAL, LONGEST_INTERVAL = 0.05, 0.5
"""Seconds between checks. The interval is a fiftieth of the outage so far, within these limits."""

# RFC 1035, section 4.1.
_HEADER = struct.Struct("!6H")
_RECORD = struct.Struct("!3HIH")
_FINAL_ANSWER = 0x8580
_NAME_OF_THE_QUESTION = 0xC000 | _HEADER.size
_INTERNET = 1
_TYPES = {4: 1, 6: 28}
"""IP version → record type."""


def is_supported(version: str) -> bool:
    """Return True if PgBouncer can use the resolver. ``version`` is the output of ``pgbouncer --version``."""
    library = re.search(r"c-ares (\d+)\.(\d+)", version)
    return library is not None and (int(library[1]), int(library[2])) >= OLDEST_C_ARES


@dataclass(frozen=True)
class Question:
    """A DNS query. ``section`` is its name, type and class, as received."""

    sender: tuple[str, int]
    identifier: int
    section: bytes

    @classmethod
    def parse(cls, message: bytes, sender: tuple[str, int]) -> Question:
        """Raises ValueError if the message is incomplete."""
        end = message.index(b"\0", _HEADER.size) + 5
        return cls(sender, int.from_bytes(message[:2]), message[_HEADER.size : end])

    def fits(self, address: str) -> bool:
        """Return True if it asks for an address of this IP version."""
        return int.from_bytes(self.section[-4:-2]) == _TYPES[ipaddress.ip_address(address).version]

    def answer(self, address: str) -> bytes:
        """Return the response. It has no record for the other IP version, and must not be cached."""
        header = _HEADER.pack(self.identifier, _FINAL_ANSWER, 1, self.fits(address), 0, 0)
        if not self.fits(address):
            return header + self.section
        ip = ipaddress.ip_address(address)
        record = _RECORD.pack(_NAME_OF_THE_QUESTION, _TYPES[ip.version], _INTERNET, 0, len(ip.packed))
        return header + self.section + record + ip.packed


class Resolver:
    """The name server. With ``needs_writes``, a server in recovery is not usable."""

    def __init__(self, server: Server) -> None:
        self.needs_writes = False
        self._server = server
        self._released = threading.Event()
        self._released.set()
        self._gates_check: Answer | None = None
        self._answering = threading.Lock()
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._socket.bind(("127.0.0.1", 0))

    def resolv_conf(self) -> str:
        """Return the file that leads PgBouncer here. c-ares ignores any higher number of attempts."""
        host, port = self._socket.getsockname()
        return f"nameserver {host}:{port}\noptions attempts:255\n"

    def hold(self) -> None:
        """Send no answer from now until :meth:`release`."""
        with self._answering:
            self._released.clear()

    def release(self, check: Answer | None = None) -> None:
        """Answer again. ``check`` has ended the pause, and saves the waiting questions another login."""
        self._gates_check = check
        self._released.set()

    def run(self, before_connection: Callable[[], None]) -> NoReturn:
        while True:
            self._answer_when_usable(before_connection)

    def _answer_when_usable(self, before_connection: Callable[[], None]) -> None:
        # Repeated questions pile up during an outage. The latest ones are those that PgBouncer still waits for.
        questions: deque[Question] = deque(maxlen=256)
        while not questions:
            self._receive(questions, 0)
        before_connection()
        began, reported = time.monotonic(), False
        while True:
            with contextlib.suppress(BlockingIOError):
                while True:
                    self._receive(questions, socket.MSG_DONTWAIT)
            state = self._state(asked=began) if self._released.is_set() else None
            with self._answering:
                if state is not None and state.is_usable(needs_writes=self.needs_writes) and self._released.is_set():
                    for question in questions:
                        self._answer(question)
                    break
            if state is not None and not reported:
                reported = True
                sys.stderr.write(f"pooler: clients wait, because the server {state.value}\n")
            interval = min(max((time.monotonic() - began) / 50, SHORTEST_INTERVAL), LONGEST_INTERVAL)
            if state is None:
                self._released.wait(interval)
            else:
                time.sleep(interval)
        if reported:
            sys.stderr.write(f"pooler: clients continue after {time.monotonic() - began:.1f} s\n")

    def _state(self, asked: float) -> State:
        """Return the result of a check that began after the time ``asked``."""
        check, self._gates_check = self._gates_check, None
        return check.state if check is not None and check.began > asked else self._server.state()

    def _receive(self, questions: deque[Question], flags: int) -> None:
        """Receive one question. PgBouncer asks for both IP versions, and the one that does not exist needs no check."""
        try:
            question = Question.parse(*self._socket.recvfrom(512, flags))
        except ValueError:
            return
        if self._server.address and not question.fits(self._server.address):
            self._answer(question)
        else:
            questions.append(question)

    def _answer(self, question: Question) -> None:
        with contextlib.suppress(OSError):  # PgBouncer asks again
            self._socket.sendto(question.answer(self._server.address), question.sender)
