"""The reconcile loop that the controllers share.

It is level-triggered: a reconcile reads the current state, never the event. Failures are retried with backoff. A
reconcile can return a delay in seconds to be called again.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable, Sequence

from localkube.api import Api, Event, Status

LOG = logging.getLogger(__name__)
Key = tuple[str, ...]
FIRST_PAUSE, LONGEST_PAUSE = 0.05, 10.0


async def control(
    api: Api,
    resources: Sequence[str],
    keys: Callable[[Event], Iterable[Key]],
    reconcile: Callable[[Key], float | None],
) -> None:
    """Run until cancelled. ``keys`` maps an event to the keys to reconcile; duplicates are merged."""
    pending: dict[Key, None] = {}
    failures: dict[Key, int] = {}
    timers: dict[Key, asyncio.TimerHandle] = {}
    wake = asyncio.Event()

    def add(key: Key) -> None:
        pending[key] = None
        wake.set()

    async def listen() -> None:
        async for event in api.watch(*resources):
            for key in keys(event):
                add(key)

    async with asyncio.TaskGroup() as group:
        group.create_task(listen())
        while True:
            await wake.wait()
            wake.clear()
            while pending:
                key = next(iter(pending))
                del pending[key]
                if key in timers:
                    timers.pop(key).cancel()
                try:
                    pause = reconcile(key)
                    failures.pop(key, None)
                except Exception as error:
                    attempt = failures[key] = failures.get(key, 0) + 1
                    expected = isinstance(error, Status) and error.code in (404, 409)
                    if not expected:
                        LOG.warning("%s: %s", "/".join(key), error, exc_info=not isinstance(error, Status))
                    pause = min(LONGEST_PAUSE, FIRST_PAUSE * 2**attempt)
                if pause is not None:
                    timers[key] = asyncio.get_running_loop().call_later(pause, add, key)
                # Others share this loop; a burst of keys must not hold up a probe or a proxy.
                await asyncio.sleep(0)
