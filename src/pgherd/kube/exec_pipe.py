"""What a command in one pod prints is the input of a command in another pod. It streams; nothing is kept here.

Invariant: the second command reads ``last`` only after the first one has ended well. So where ``last`` is a COMMIT,
half of the data is never committed, whoever dies.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import aiohttp

from pgherd.errors import Unreachable
from pgherd.kube.client import Kube
from pgherd.kube.execute import (
    OUTCOME,
    STDERR,
    STDIN,
    STDOUT,
    Executed,
    close_stdin,
    collect,
    exit_code,
    require_end_of_input,
)
from pgherd.kube.resources import Ref

PIECE = 1 << 16
MOST_WORDS = 1 << 16
"""Of what the first command complains, the last bytes are kept."""


@dataclass(frozen=True)
class End:
    """A command in a container."""

    pod: Ref[Any]
    container: str
    argv: Sequence[str]

    def parameters(self, *channels: str) -> list[tuple[str, str]]:
        """Query parameters."""
        words = [("command", word) for word in self.argv]
        return [
            *words,
            *((channel, "true") for channel in (*channels, "stdout", "stderr")),
            ("container", self.container),
        ]

    def __str__(self) -> str:
        return f"exec {self.argv[0]} in {self.pod}"


@dataclass(frozen=True)
class Piped:
    """How both ended, and how many bytes went over. ``source`` is None when the target ended first."""

    source: Executed | None
    target: Executed
    size: int


async def pipe(kube: Kube, source: End, target: End, first: bytes = b"", last: bytes = b"") -> Piped:
    """Run both to their ends. ``first`` is read before what the source prints, ``last`` after it.

    Raises :class:`~pgherd.errors.Unreachable` when a connection broke: the target may have read everything, or not.
    """
    async with (
        kube.connection.socket(f"{target.pod.path}/exec", target.parameters("stdin")) as sink,
        kube.connection.socket(f"{source.pod.path}/exec", source.parameters()) as spring,
    ):
        require_end_of_input(sink, str(target))
        reading = asyncio.create_task(collect(sink, str(target)))
        writing = asyncio.create_task(_carry(spring, sink, str(source), (first, last)))
        try:
            await asyncio.wait((reading, writing), return_when=asyncio.FIRST_COMPLETED)
            if writing.done() and not isinstance(writing.exception(), ConnectionError):
                ended, size = writing.result()
                return Piped(ended, await reading, size)
            return Piped(None, await reading, 0)
        finally:
            for task in (reading, writing):
                task.cancel()
            await asyncio.gather(reading, writing, return_exceptions=True)


async def _carry(
    spring: aiohttp.ClientWebSocketResponse,
    sink: aiohttp.ClientWebSocketResponse,
    action: str,
    around: tuple[bytes, bytes],
) -> tuple[Executed, int]:
    """(how the source ended, bytes)."""
    words, outcome, size = bytearray(), b"", 0
    await _write(sink, around[0])
    async for message in spring:
        data = message.data if isinstance(message.data, bytes) else str(message.data).encode()
        if data[:1] and data[0] == STDOUT:
            await _write(sink, data[1:])
            size += len(data) - 1
        elif data[:1] and data[0] == STDERR:
            words = (words + data[1:])[-MOST_WORDS:]
        elif data[:1] and data[0] == OUTCOME:
            outcome = data[1:]
            break
    if not outcome:
        raise Unreachable(f"{action}: the connection ended before the command did")
    ended = Executed(exit_code(outcome, action), b"", bytes(words))
    with suppress(ConnectionError):  # the target has ended, and says why
        await _write(sink, around[1] if not ended.exit_code else b"")
        await close_stdin(sink)
    return ended, size


async def _write(sink: aiohttp.ClientWebSocketResponse, data: bytes) -> None:
    """Waits while the other side does not read."""
    for start in range(0, len(data), PIECE):
        await sink.send_bytes(bytes((STDIN,)) + data[start : start + PIECE])
