"""Shows the progress of a dump or a load on standard error."""

from __future__ import annotations

import contextlib
import math
import time
from collections.abc import Iterator

from rich.live import Live
from rich.text import Text

from pgarchive.system.progress import Progress, duration
from pgherd.cli import output

LINE_EVERY = 10.0
"""Seconds between two lines if there is no terminal."""


class Meter:
    """Counts bytes. ``total`` is 0 if it is unknown."""

    def __init__(self, title: str, total: int = 0) -> None:
        self._progress = Progress(title, total)
        self._began = time.monotonic()
        self._next_line = self._began + LINE_EVERY
        self._activity = ""

    @property
    def size(self) -> int:
        return self._progress.done

    @property
    def elapsed(self) -> str:
        return duration(time.monotonic() - self._began)

    def update(self, added: int = 0, activity: str = "") -> None:
        self._progress.done += added
        self._activity = activity or self._activity
        if time.monotonic() >= self._next_line:
            self._next_line = time.monotonic() + LINE_EVERY
            output.note(self.__rich__().plain)

    @contextlib.contextmanager
    def shown(self) -> Iterator[None]:
        """On a terminal, keep one line up to date instead of printing many."""
        if not output.errors().is_terminal:
            yield
            return
        self._next_line = math.inf
        with Live(self, console=output.errors(), transient=True, redirect_stdout=False):
            yield

    def __rich__(self) -> Text:
        parts = (self._progress.describe(time.monotonic() - self._began), output.one_line(self._activity))
        return Text("; ".join(filter(None, parts)), no_wrap=True, overflow="ellipsis")
