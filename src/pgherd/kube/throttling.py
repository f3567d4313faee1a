"""Repeats a command's request after a 429 with ``Retry-After``, as kubectl does.

The server has not begun such a request, so a write is safe to repeat. The operator requeues its work instead.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import TypeVar

from pgherd.errors import Overloaded

T = TypeVar("T")

REPEATS = 10
LONGEST_WAIT = 60.0
"""Seconds of all pauses of one request."""


async def despite_throttling(send: Callable[[], Awaitable[T]]) -> T:
    """Return the result of ``send``. Raises its last :class:`Overloaded` if the server keeps refusing."""
    waited = 0.0
    for _ in range(REPEATS):
        try:
            return await send()
        except Overloaded as error:
            if error.code != 429 or error.retry_after is None or waited + error.retry_after > LONGEST_WAIT:
                raise
            waited += error.retry_after
            await asyncio.sleep(error.retry_after)
    return await send()
