"""A streaming pipe from a command in one pod to a command in another.

Invariant: the target receives ``last`` only after the source has succeeded. If ``last`` is a COMMIT, partial data is
never committed, whichever process dies.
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

CHUNK = 1 << 16
MAX_STDERR = 1 << 16
"""Bytes to keep from the end of the source's stderr."""


@dataclass(frozen=True)
class End:
    """One end of the pipe: a command in a container."""

    pod: Ref[Any]
    container: str
    argv: Sequence[str]

    def parameters(self, *channels: str) -> list[tuple[str, str]]:
        """Query parameters."""
        command = [("command", argument) for argument in self.argv]
        return [
            *command,
            *((channel, "true") for channel in (*channels, "stdout", "stderr")),
            ("container", self.container),
        ]

    def __str__(self) -> str:
        return f"exec {self.argv[0]} in {self.pod}"


@dataclass(frozen=True)
class Piped:
    """Results of both commands, and the bytes transferred. ``source`` is None if the target exited first."""

    source: Executed | None
    target: Executed
    size: int


async def pipe(kube: Kube, source: End, target: End, first: bytes = b"", last: bytes = b"") -> Piped:
    """Run both commands to completion. The target reads ``first``, the source's output, then ``last``.

    Raises :class:`~pgherd.errors.Unreachable` if a connection breaks. The target may still have read everything.
    """
    async with (
        kube.connection.socket(f"{target.pod.path}/exec", target.parameters("stdin")) as sink,
        kube.connection.socket(f"{source.pod.path}/exec", source.parameters()) as upstream,
    ):
        require_end_of_input(sink, str(target))
        reading = asyncio.create_task(collect(sink, str(target)))
        writing = asyncio.create_task(_copy(upstream, sink, str(source), (first, last)))
        try:
            await asyncio.wait((reading, writing), return_when=asyncio.FIRST_COMPLETED)
            if writing.done() and not isinstance(writing.exception(), ConnectionError):
                result, size = writing.result()
                return Piped(result, await reading, size)
            return Piped(None, await reading, 0)
        finally:
            for task in (reading, writing):
                task.cancel()
            await asyncio.gather(reading, writing, return_exceptions=True)


async def _copy(
    upstream: aiohttp.ClientWebSocketResponse,
    sink: aiohttp.ClientWebSocketResponse,
    action: str,
    around: tuple[bytes, bytes],
) -> tuple[Executed, int]:
    """Copy the source's output to the sink. Return the source's result and the byte count."""
    stderr, outcome, size = bytearray(), b"", 0
    await _write(sink, around[0])
    async for message in upstream:
        data = message.data if isinstance(message.data, bytes) else str(message.data).encode()
        if data[:1] and data[0] == STDOUT:
            await _write(sink, data[1:])
            size += len(data) - 1
        elif data[:1] and data[0] == STDERR:
            stderr = (stderr + data[1:])[-MAX_STDERR:]
        elif data[:1] and data[0] == OUTCOME:
            outcome = data[1:]
            break
    if not outcome:
        raise Unreachable(f"{action}: the connection closed before the command finished")
    result = Executed(exit_code(outcome, action), b"", bytes(stderr))
    with suppress(ConnectionError):  # the target has exited; its result has the reason
        await _write(sink, around[1] if not result.exit_code else b"")
        await close_stdin(sink)
    return result, size


async def _write(sink: aiohttp.ClientWebSocketResponse, data: bytes) -> None:
    """Write to the command's stdin, with backpressure."""
    for start in range(0, len(data), CHUNK):
        await sink.send_bytes(bytes((STDIN,)) + data[start : start + CHUNK])
