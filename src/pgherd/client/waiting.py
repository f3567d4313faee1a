"""Waits with a fixed limit, for the command line and the console."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator


async def attempts(seconds: float, pause: float) -> AsyncIterator[None]:
    """Yield at once, and again after each pause, until an attempt ends after the timeout.

    Unlike ``asyncio.timeout``, this never cancels a request that is under way.
    """
    loop = asyncio.get_running_loop()
    deadline = loop.time() + seconds
    yield
    while loop.time() < deadline:
        await asyncio.sleep(pause)
        yield
