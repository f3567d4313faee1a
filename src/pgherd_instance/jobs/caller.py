"""The caller of ``job.sh``, on standard input and output (:mod:`pgjobs.dumps.protocol` describes the frames)."""

from __future__ import annotations

import os
import select
import sys
from collections.abc import Iterable, Iterator

import msgspec

from pgherd_instance.system import supervision, user
from pgherd_instance.system.errors import InstanceError
from pgjobs import Answer
from pgjobs.dumps.protocol import CHUNK, END, LENGTH, frame

SILENCE = 60.0
"""Seconds without input after which the caller counts as gone."""
GONE = "the caller has disconnected"


def send(answer: Answer) -> None:
    sys.stdout.write(f"{msgspec.json.encode(answer).decode()}\n")
    sys.stdout.flush()


def is_gone() -> bool:
    """True after a disconnect. Kubernetes then closes the input, and lets the command run on."""
    hangup = select.poll()
    hangup.register(sys.stdin, select.POLLHUP | select.POLLRDHUP)
    return bool(hangup.poll(0))


def await_disconnect() -> None:
    """Discard the input until the caller disconnects, which it does after the last answer of a stream.

    When a program exits, Kubernetes drops the output that a slow caller has not received.
    """
    while os.read(sys.stdin.fileno(), CHUNK):
        pass


def send_file(pieces: Iterable[bytes]) -> None:
    """Send the frames. The next answer tells whether the file is complete. Raises InstanceError."""
    try:
        for piece in pieces:
            if is_gone():
                raise InstanceError(GONE)
            sys.stdout.buffer.write(frame(piece))
    finally:
        sys.stdout.buffer.write(END)


def receive_file() -> Iterator[bytes]:
    """Yield the content of the frames. Raises InstanceError if they stop before their end."""
    while (header := _read(LENGTH.size)) != END:
        yield _read(*LENGTH.unpack(header))


def _read(size: int) -> bytes:
    parts = []
    while size:
        if not select.select([sys.stdin], [], [], SILENCE)[0] or not (part := os.read(sys.stdin.fileno(), size)):
            raise InstanceError(GONE)
        parts.append(part)
        size -= len(part)
    return b"".join(parts)


def become_owner() -> None:
    """Leave root, as which ``kubectl exec`` may run. PostgreSQL refuses root, and must be able to read our files."""
    user.become_owner(supervision.patroni_file())
