"""Runs the decisions on imports and exports in the background.

A switch can take longer than a request may, and the applications must restart even if the page is closed. A run has
the permissions of the user who started it. If the console stops, the effect is that of interrupting the command.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections import deque
from collections.abc import Awaitable, Callable, Hashable
from dataclasses import dataclass, field

from pgherd.errors import PgherdError
from pgherd.facts.key import Key

logger = logging.getLogger(__name__)

LINES = 12
KEPT_FOR = 3600.0
"""Seconds for which the output of a finished run is shown."""
Say = Callable[[str], None]


@dataclass
class Run:
    """One decision on the import or export with the id ``transfer``. ``ended`` is a monotonic time."""

    mode: str
    transfer: str
    lines: deque[str] = field(default_factory=lambda: deque(maxlen=LINES))
    problem: str = ""
    ended: float | None = None


class Runs:
    """The last run of each user on each cluster. Only that user sees it, because it can name Secrets."""

    def __init__(self) -> None:
        self._last: dict[tuple[Hashable, Key], Run] = {}
        self._running: dict[tuple[Key, str, str], asyncio.Task[None]] = {}

    def last(self, person: Hashable, key: Key, transfer: str) -> Run | None:
        """Return the user's last run on this transfer."""
        oldest = time.monotonic() - KEPT_FOR
        self._last = {place: run for place, run in self._last.items() if run.ended is None or run.ended > oldest}
        run = self._last.get((person, key))
        return run if run is not None and run.transfer == transfer else None

    def start(
        self, person: Hashable, key: Key, run: Run, work: Callable[[Say], Awaitable[str]], changed: Callable[[], None]
    ) -> None:
        """Start the work unless it is running, as after a double click. ``changed`` is called after each line."""
        place = (key, run.transfer, run.mode)
        if place not in self._running:
            self._last[person, key] = run
            self._running[place] = task = asyncio.create_task(_perform(run, work, changed), name=f"{run.mode} {key}")
            task.add_done_callback(lambda _: self._running.pop(place))

    async def stop(self) -> None:
        """Interrupt all runs. The operator continues with what they have written to the manifests."""
        tasks = list(self._running.values())
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def _perform(run: Run, work: Callable[[Say], Awaitable[str]], changed: Callable[[], None]) -> None:
    def say(line: str) -> None:
        run.lines.extend(line.strip().splitlines())
        changed()

    try:
        say(await work(say))
    except PgherdError as error:
        run.problem = str(error)
    except Exception as error:
        logger.exception("the %s of an import or export has failed", run.mode)
        run.problem = f"unexpected {type(error).__name__}; see the console's log"
    finally:
        run.ended = time.monotonic()
        changed()
