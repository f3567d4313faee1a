"""The short waits within a step, while the poolers hold the clients or are about to."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable

from pgherd.errors import PatroniError, Unreachable
from pgherd.patroni.client import Members

STOPS_WITHIN = 10.0
"""Seconds for which a step waits until Patroni has exited."""
EVERY = 0.1


async def becomes_silent(patroni: Members, address: str, seconds: float) -> None:
    """Wait until Patroni has exited, which it does before its server.

    Until then the old server accepts writes, and the poolers would resume too early.
    """
    await becomes_true(seconds, lambda: _has_stopped(patroni, address))


async def becomes_true(seconds: float, question: Callable[[], Awaitable[bool]]) -> bool:
    """Repeat the question until its answer is True. Return False if the time runs out."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            while True:
                if await question():
                    return True
                await asyncio.sleep(EVERY)
    return False


async def _has_stopped(patroni: Members, address: str) -> bool:
    try:
        await patroni.at(address).status()
    except (PatroniError, Unreachable):
        return True
    return False
