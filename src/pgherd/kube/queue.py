"""The work queue, which decides which cluster is reconciled next.

Invariants:

* A key has at most one worker. If it is added while being processed, it runs once more afterwards.
* Every :meth:`Queue.add` is followed by a later :meth:`Queue.get` of that key.
* A key is queued at most once, however often it is added.
* Changes come before resyncs, but at most :data:`MAX_OVERTAKES` changes in a row overtake a waiting resync.
* Taking a key cancels its timer. The worker schedules the next run.

Timers use the event loop's clock, so tests can skip an hour of backoff.
"""

from __future__ import annotations

import asyncio
import heapq
import logging
import random
import time
from collections import deque
from collections.abc import Awaitable, Callable, Hashable
from dataclasses import dataclass
from enum import IntEnum
from typing import Generic, TypeVar

from pgherd.errors import NotLeading

logger = logging.getLogger(__name__)

K = TypeVar("K", bound=Hashable)

FIRST_BACKOFF = 0.005
LONGEST_BACKOFF = 960.0
MAX_OVERTAKES = 8
SLOT_SECONDS = 5.0
"""Seconds after which a worker releases its concurrency slot."""


class Priority(IntEnum):
    """Why a key is added. The lower number is served first."""

    CHANGE = 0
    RESYNC = 1


@dataclass(frozen=True)
class Waiting(Generic[K]):
    """A queued key and the seconds that it has waited for a worker."""

    key: K
    priority: Priority
    seconds: float


class Queue(Generic[K]):
    """Priority queue of keys, with timers and backoff. ``draw`` returns numbers in [0, 1) for the jitter."""

    def __init__(self, draw: Callable[[], float] = random.random) -> None:
        self._draw = draw
        self._waiting: dict[K, Priority] = {}
        self._since: dict[K, float] = {}
        self._order: tuple[deque[K], deque[K]] = (deque(), deque())
        self._busy: set[K] = set()
        self._again: dict[K, Priority] = {}
        self._due: dict[K, tuple[float, Priority]] = {}
        self._heap: list[tuple[float, int, K]] = []
        self._pushed = 0
        self._timer: asyncio.TimerHandle | None = None
        self._failures: dict[K, int] = {}
        self._getters: deque[asyncio.Future[None]] = deque()
        self._passed_over = 0

    def __len__(self) -> int:
        """Number of keys that wait for a worker, excluding those scheduled for later."""
        return len(self._waiting)

    @property
    def busy(self) -> int:
        """Number of keys being processed."""
        return len(self._busy)

    @property
    def later(self) -> int:
        """Number of keys scheduled for later."""
        return len(self._due)

    @property
    def oldest(self) -> float:
        """Longest current wait for a worker, in seconds; 0 if no key waits. For monitoring only."""
        return time.monotonic() - min(self._since.values()) if self._since else 0.0

    @property
    def waiting(self) -> list[Waiting[K]]:
        """Keys that wait for a worker. For monitoring only."""
        now = time.monotonic()
        return [Waiting(key, priority, now - self._since[key]) for key, priority in self._waiting.items()]

    @property
    def present(self) -> set[K]:
        """Keys that are being processed, wait for a worker, or have a debounced change."""
        changes = {key for key, (_, priority) in self._due.items() if priority is Priority.CHANGE}
        return {*self._busy, *self._waiting, *changes}

    def reset_waits(self) -> None:
        """Count the waiting times from now. For monitoring only."""
        self._since = dict.fromkeys(self._since, time.monotonic())

    def is_busy(self, key: K) -> bool:
        """True if a worker is processing the key."""
        return key in self._busy

    def add(self, key: K, priority: Priority = Priority.CHANGE) -> None:
        """Queue the key. A change raises the priority of a waiting resync."""
        if key in self._busy:
            self._again[key] = min(priority, self._again.get(key, priority))
            return
        before = self._waiting.get(key)
        if before is not None and before <= priority:
            return
        self._waiting[key] = priority
        self._since.setdefault(key, time.monotonic())
        self._order[priority].append(key)
        self._wake()

    def add_after(self, key: K, seconds: float, priority: Priority = Priority.RESYNC) -> None:
        """Queue the key after a delay. If it is already scheduled, the earlier time wins."""
        if seconds <= 0:
            self.add(key, priority)
            return
        due = asyncio.get_running_loop().time() + seconds
        before = self._due.get(key)
        if before is not None and before[0] <= due:
            return
        self._due[key] = (due, priority)
        self._pushed += 1
        heapq.heappush(self._heap, (due, self._pushed, key))
        self._arm()

    def retry(self, key: K, at_least: float = 0.0) -> float:
        """Add the key after a backoff that doubles with each failure (5 ms … 16 min, jitter 10 %); return the seconds.

        ``at_least`` is what the server asked for (``Retry-After``).
        """
        failures = self._failures.get(key, 0)
        self._failures[key] = failures + 1
        backoff = min(FIRST_BACKOFF * 2.0 ** min(failures, 30), LONGEST_BACKOFF) * (1 + 0.1 * self._draw())
        seconds = max(backoff, at_least)
        self.add_after(key, seconds)
        return seconds

    def failures(self, key: K) -> int:
        """Return the number of consecutive failures."""
        return self._failures.get(key, 0)

    def reset_backoff(self, key: K) -> None:
        """Reset the key's backoff after a success."""
        self._failures.pop(key, None)

    async def get(self) -> K:
        """Wait for a key and take it. The caller must call :meth:`done`."""
        while not self._waiting:
            getter = asyncio.get_running_loop().create_future()
            self._getters.append(getter)
            try:
                await getter
            except asyncio.CancelledError:
                # A wake-up that reached a cancelled worker belongs to the next one.
                if getter.done() and not getter.cancelled():
                    self._wake()
                raise
        key = self._next()
        self._busy.add(key)
        self._due.pop(key, None)
        return key

    def done(self, key: K) -> None:
        """Release the key after processing, whether it succeeded or failed."""
        self._busy.discard(key)
        again = self._again.pop(key, None)
        if again is not None:
            self.add(key, again)

    def _next(self) -> K:
        changes, resyncs = self._order
        for order in self._order:
            # Skip stale entries, whose key was taken or moved to a higher priority.
            while order and self._waiting.get(order[0]) != self._priority_of(order):
                order.popleft()
        if changes and not (resyncs and self._passed_over >= MAX_OVERTAKES):
            key = changes.popleft()
            self._passed_over = self._passed_over + 1 if resyncs else 0
        else:
            key = resyncs.popleft()
            self._passed_over = 0
        del self._waiting[key], self._since[key]
        return key

    def _priority_of(self, order: deque[K]) -> Priority:
        return Priority.CHANGE if order is self._order[Priority.CHANGE] else Priority.RESYNC

    def _wake(self) -> None:
        while self._getters:
            getter = self._getters.popleft()
            if not getter.done():
                getter.set_result(None)
                return

    def _arm(self) -> None:
        """Set the single timer to the earliest due time."""
        while self._heap and self._due.get(self._heap[0][2], (None,))[0] != self._heap[0][0]:
            heapq.heappop(self._heap)
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if self._heap:
            self._timer = asyncio.get_running_loop().call_at(self._heap[0][0], self._on_timer)

    def _on_timer(self) -> None:
        self._timer = None
        now = asyncio.get_running_loop().time()
        while self._heap and self._heap[0][0] <= now:
            due, _, key = heapq.heappop(self._heap)
            if self._due.get(key, (None,))[0] == due:
                priority = self._due.pop(key)[1]
                self.add(key, priority)
        self._arm()


class _Slot:
    """An acquired concurrency slot, released on exit or after ``seconds``."""

    def __init__(self, slots: asyncio.Semaphore, seconds: float) -> None:
        self._seconds = seconds
        self._slots = slots
        self._timer: asyncio.TimerHandle | None = None

    def __enter__(self) -> None:
        self._timer = asyncio.get_running_loop().call_later(self._seconds, self._release)

    def __exit__(self, *_: object) -> None:
        self._release()

    def _release(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
            self._slots.release()


async def work(
    queue: Queue[K],
    handle: Callable[[K], Awaitable[None]],
    workers: int,
    at_once: int = 0,
    slot_seconds: float = SLOT_SECONDS,
) -> None:
    """Run workers until cancelled.

    ``at_once`` limits concurrency, which bounds memory during a burst. A handler that runs longer than
    ``slot_seconds`` is assumed to wait for I/O and no longer counts, so an unresponsive server blocks no other key.

    ``handle`` reports its own failures and calls :meth:`Queue.retry`. Unexpected exceptions are logged and retried
    here, so they affect only one key. :class:`~pgherd.errors.NotLeading` stops all workers.
    """

    slots = asyncio.Semaphore(at_once or workers)

    async def worker() -> None:
        while True:
            slot = _Slot(slots, slot_seconds)
            await slots.acquire()
            key = await queue.get()
            try:
                with slot:
                    await handle(key)
            except NotLeading:
                raise
            except Exception:
                logger.exception("%s: unexpected failure; retrying in %.1f s", key, queue.retry(key))
            finally:
                queue.done(key)

    async with asyncio.TaskGroup() as group:
        for _ in range(workers):
            group.create_task(worker())
