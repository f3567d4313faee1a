"""Counts the work of Python code in lines that it executes. Unlike time, this does not depend on the machine."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any


@dataclass
class Work:
    lines: int = 0


@contextmanager
def counted() -> Iterator[Work]:
    """Count the lines that the current thread executes in the block."""
    work, previous = Work(), sys.gettrace()

    def count(*_: Any) -> Any:
        work.lines += 1
        return count

    sys.settrace(count)
    try:
        yield work
    finally:
        sys.settrace(previous)
