"""Waits for a condition: :func:`eventually` in plain code, and :func:`until` in a coroutine.

Both return the first true result of a check. After the deadline, both raise AssertionError with the last result.
"""

from __future__ import annotations

import asyncio
import inspect
import os
import time
from collections.abc import Awaitable, Callable, Iterator
from typing import TypeVar

T = TypeVar("T")
Errors = tuple[type[Exception], ...]

PATIENCE = int(os.environ.get("PGHERD_PATIENCE", "240"))
"""Default deadline in seconds. It is generous because the machine may be slow."""


def eventually(
    check: Callable[[], T],
    what: str = "the condition holds",
    seconds: float = PATIENCE,
    *,
    ignored: Errors = (),
    details: Callable[[], str] = str,
    is_hopeless: Callable[[], object] = bool,
) -> T:
    """Return the first true result of ``check``. The ``ignored`` errors count as false.

    Fail at once if ``is_hopeless``, for example because a server has exited. ``details`` is added to the failure.
    """
    end, pauses = time.monotonic() + seconds, _pauses(0.03, 0.3)
    was_hopeless = False
    while True:
        try:
            if last := check():
                return last
        except ignored as error:
            last = error
        if was_hopeless:
            raise _failure("can no longer happen", what, last, details)
        if was_hopeless := bool(is_hopeless()):
            continue  # it may have happened since the check, as when a test waits for the exit itself
        if time.monotonic() >= end:
            raise _failure(f"after {seconds} s still not", what, last, details)
        time.sleep(next(pauses))


async def until(
    check: Callable[[], T | Awaitable[T]],
    what: str = "the condition holds",
    seconds: float = PATIENCE,
    *,
    ignored: Errors = (),
    details: Callable[[], str] = str,
) -> T:
    """Like :func:`eventually`, but other tasks run meanwhile. The deadline also cancels a check that hangs."""
    last: object = None
    # These checks mostly read the memory of this process, so they can be frequent.
    pauses = _pauses(0.01, 0.05)
    try:
        async with asyncio.timeout(seconds) as deadline:
            while True:
                try:
                    result = check()
                    if last := await result if inspect.isawaitable(result) else result:
                        return last
                except ignored as error:
                    last = error
                await asyncio.sleep(next(pauses))
    except TimeoutError:
        if not deadline.expired():
            raise
        raise _failure(f"after {seconds} s still not", what, last, details) from None


def _pauses(first: float, longest: float) -> Iterator[float]:
    """Yield growing intervals: short for quick results, then longer to leave CPU to other tests."""
    pause = first
    while True:
        yield pause
        pause = min(pause * 1.25, longest)


def _failure(verdict: str, what: str, last: object, details: Callable[[], str]) -> AssertionError:
    return AssertionError(f"{verdict}: {what}; last answer: {last!r}\n{details()}".rstrip())
