"""Streams a dump from or to a primary's pod (:mod:`pgjobs.dumps.protocol`)."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterable, AsyncIterator, Callable
from dataclasses import dataclass

import msgspec

import pgjobs
from pgherd.errors import JobError, PgherdError, Unreachable
from pgherd.kube.conversation import Conversation
from pgjobs.dumps.protocol import END, HEARTBEAT, LENGTH, DumpArguments, DumpNotes, LoadArguments, LoadState, frame
from pgjobs.masking.protocol import MaskedDump

SILENCE = 120.0
"""Seconds without a report after which a loading pod counts as gone."""


@dataclass(frozen=True)
class Dumped:
    """A complete dump in a local file."""

    database: str
    file: str
    size: int
    """Bytes of the file."""
    is_masked: bool
    omitted: tuple[str, ...]
    """What a database lacks if it is loaded from the file."""


@dataclass(frozen=True)
class Loaded:
    """A committed load."""

    database: str
    owner: str
    """The role that owns the new objects."""
    tables: int
    rows: int
    skipped: dict[str, int]
    """The number of skipped statements for each reason."""


async def begin_dump(pod: Conversation, arguments: DumpArguments) -> DumpNotes:
    """Ask for the dump, which :func:`dump` then reads. Raises PgherdError."""
    return msgspec.convert(await pod.ask(pgjobs.Request.of(pgjobs.DUMP, arguments), timeout=SILENCE) or {}, DumpNotes)


async def begin_masked_dump(pod: Conversation, arguments: MaskedDump) -> DumpNotes:
    """Like :func:`begin_dump`. The pod refuses before the first row if a column has no rule."""
    return msgspec.convert(await pod.ask(pgjobs.Request.of(pgjobs.DUMP_MASKED, arguments), timeout=SILENCE), DumpNotes)


async def dump(pod: Conversation) -> AsyncIterator[bytes]:
    """Yield the dump in pieces. Raises PgherdError unless it is complete."""
    while (header := await pod.read(LENGTH.size)) != END:
        yield await pod.read(*LENGTH.unpack(header))
    await pod.answer()


async def load(
    pod: Conversation, arguments: LoadArguments, content: AsyncIterable[bytes], show: Callable[[LoadState], None]
) -> LoadState:
    """Load the file, and return the result. Raises PgherdError, which says whether the database may have changed."""
    try:
        await pod.ask(pgjobs.Request.of(pgjobs.LOAD, arguments), timeout=SILENCE)
        await _until_ready(pod, content, show)
    except (JobError, Unreachable) as error:
        raise type(error)(f"nothing was loaded: {error}") from None
    try:
        await pod.send(END)
        return msgspec.convert(await pod.answer(), LoadState)
    except (PgherdError, ConnectionError) as error:
        problem = f"the commit was not confirmed, so either all or nothing is loaded: {error}"
        raise PgherdError(f"{problem}. To fix: check the tables before you load again") from None


async def _until_ready(pod: Conversation, content: AsyncIterable[bytes], show: Callable[[LoadState], None]) -> None:
    try:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(_send(pod, content))
            state = LoadState()
            while not state.is_ready:
                state = await _next_state(pod)
                show(state)
    except ExceptionGroup as failures:
        raise failures.exceptions[0] from None


async def _next_state(pod: Conversation) -> LoadState:
    try:
        async with asyncio.timeout(SILENCE):
            return msgspec.convert(await pod.answer(), LoadState)
    except TimeoutError:
        raise Unreachable("the pod no longer answers") from None


async def _send(pod: Conversation, content: AsyncIterable[bytes]) -> None:
    heartbeats = asyncio.create_task(_send_heartbeats(pod))
    try:
        with contextlib.suppress(ConnectionError):  # the pod's last answer has the reason
            async for piece in content:
                await pod.send(frame(piece))
            await pod.send(END)
    finally:
        heartbeats.cancel()


async def _send_heartbeats(pod: Conversation) -> None:
    with contextlib.suppress(ConnectionError):
        while True:
            await asyncio.sleep(HEARTBEAT)
            await pod.send(frame(b""))
