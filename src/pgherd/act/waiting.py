"""The short waits within a step, while the poolers hold the clients or are about to."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable

from pgherd.errors import PatroniError, Unreachable
from pgherd.patroni.client import Members
from pgherd.postgres.challenge import ask_challenge

STOPS_WITHIN = 10.0
"""Seconds for which a step waits until a member has begun to stop."""
EVERY = 0.1
POSTGRESQL_PORT = 5432


async def becomes_silent(patroni: Members, address: str, seconds: float) -> bool:
    """Wait until neither Patroni nor its server takes requests. Return False if the time runs out.

    Until then the old server accepts writes, and the poolers would resume too early.
    """
    return await becomes_true(seconds, lambda: _has_stopped(patroni, address))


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
        # Patroni stops answering before it stops the server.
        return await ask_challenge(address, POSTGRESQL_PORT, "postgres", "postgres", tls=True) is None
    return False
