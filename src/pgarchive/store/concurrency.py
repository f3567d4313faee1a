"""Sends independent requests at the same time, because a distant store takes tens of milliseconds for each."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

REQUESTS_AT_ONCE = 8

A = TypeVar("A")
B = TypeVar("B")


def each(ask: Callable[[A], B], items: Iterable[A]) -> list[B]:
    """Return the answers in the order of the items. Raises the first item's error, after running calls have ended."""
    with ThreadPoolExecutor(REQUESTS_AT_ONCE, "request") as threads:
        return list(threads.map(ask, items))


def both(first: Callable[[], A], second: Callable[[], B]) -> tuple[A, B]:
    """Return both answers. Raises the error of ``first`` before that of ``second``, after both calls have ended."""
    with ThreadPoolExecutor(1, "request") as thread:
        other = thread.submit(second)
        return first(), other.result()
