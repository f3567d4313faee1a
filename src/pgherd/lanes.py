"""Threads for all computing whose size a user chooses: parsing, planning, forecasting and hashing.

Invariants:

* The event loop only waits for such work, so it stays free for the Lease and for the locks of dead primaries.
* The number of threads is fixed. They share the interpreter's lock and the pod's CPU quota with the event loop, so each
  further thread would slow it down.
* Cheap work never waits for costly work, because they have separate lanes. A lane runs its jobs in order. A pass has
  one job at a time, so the clusters in a lane alternate.
* Work that never ends does not go unnoticed (:func:`watch`).

A job may read immutable facts and the caches. It must not use the event loop.

A second process for the Lease would need its own interpreter and pod cache, and would keep the Lease of a hung
operator. A pass waits 0.2 seconds for its forecast, and a later pass records a late one.
"""

from __future__ import annotations

import asyncio
import contextvars
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from queue import SimpleQueue
from typing import Any, NoReturn, ParamSpec, TypeVar

from pgherd.errors import NotLeading

P = ParamSpec("P")
T = TypeVar("T")

COSTLY_SECONDS = 0.1
"""CPU time from which a job is costly. Planning a usual cluster takes 0.002 s."""
COSTLY_BYTES = 16 * 1024
"""Size of a manifest from which its jobs count as costly before any was measured."""
SWITCH_INTERVAL = 0.0005
"""Seconds for ``sys.setswitchinterval``.

The event loop waits this long for the interpreter's lock after each system call, and ten times as long with a CPU quota
of 100m. Python's default of 0.005 would add seconds to each request.
"""


class Lane:
    """One thread with a queue. A job that runs for more than ``patience`` seconds counts as hung.

    ``ThreadPoolExecutor`` is not used, because the process could not exit while one of its jobs runs.
    """

    def __init__(self, name: str, patience: float = 900.0) -> None:
        self.name = name
        self.patience = patience
        self._jobs: SimpleQueue[tuple[Future[Any], Callable[[], Any]]] = SimpleQueue()
        self._thread: threading.Thread | None = None
        self._busy_since: float | None = None

    @property
    def hangs(self) -> bool:
        """True if the current job has outlasted ``patience``."""
        since = self._busy_since
        return since is not None and time.monotonic() - since > self.patience

    def start(self, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> asyncio.Future[T]:
        """Queue a job. Cancelling the future removes a job that has not started."""
        if self._thread is None or not self._thread.is_alive():
            self._thread = threading.Thread(target=self._work, name=self.name, daemon=True)
            self._thread.start()
        result: Future[T] = Future()
        self._jobs.put((result, partial(contextvars.copy_context().run, partial(function, *args, **kwargs))))
        return asyncio.wrap_future(result)

    def _work(self) -> None:
        while True:
            self._run(*self._jobs.get())

    def _run(self, result: Future[T], job: Callable[[], T]) -> None:
        if not result.set_running_or_notify_cancel():
            return
        self._busy_since = time.monotonic()
        try:
            result.set_result(job())
        except Exception as error:
            result.set_exception(error)
        finally:
            self._busy_since = None


SMALL_CLUSTERS, LARGE_CLUSTERS = Lane("small clusters", patience=120.0), Lane("large clusters")
FORECASTS = Lane("forecasts")
CHEAP_HASHES, COSTLY_HASHES = Lane("cheap password hashes"), Lane("costly password hashes")


@dataclass
class Meter:
    """The cost of one pass or request. ``expected`` is true if it was known to be costly before it began."""

    expected: bool
    measured: bool = False


_METER: contextvars.ContextVar[Meter | None] = contextvars.ContextVar("meter", default=None)


@contextmanager
def metered(*, costly: bool) -> Iterator[Meter]:
    """Measure the jobs of :func:`computed` in the block. After a costly one, the others go to the large clusters."""
    meter = Meter(costly)
    token = _METER.set(meter)
    try:
        yield meter
    finally:
        _METER.reset(token)


async def computed(function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
    """Return the function's result, or raise its error, without blocking the event loop."""
    meter = _METER.get() or Meter(expected=False)

    def job() -> T:
        started = time.thread_time()
        try:
            return function(*args, **kwargs)
        finally:
            meter.measured |= time.thread_time() - started > COSTLY_SECONDS

    return await (LARGE_CLUSTERS if meter.expected or meter.measured else SMALL_CLUSTERS).start(job)


async def watch(lanes: Sequence[Lane] = (SMALL_CLUSTERS, LARGE_CLUSTERS, FORECASTS)) -> NoReturn:
    """Raise NotLeading once a lane hangs. Otherwise an operator that cannot work would keep its Lease."""
    while True:
        await asyncio.sleep(min(lane.patience for lane in lanes) / 4)
        for lane in lanes:
            if lane.hangs:
                raise NotLeading(
                    f"a computation for {lane.name} has not ended in {lane.patience:g} s; the work was stopped"
                )
