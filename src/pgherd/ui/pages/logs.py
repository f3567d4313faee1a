"""The Logs page: the live logs of all members and poolers, merged by time."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Iterable, Mapping
from dataclasses import dataclass

from pgherd.client.views.log_lines import LogLine, follow, last_lines, sources
from pgherd.client.views.overview import find
from pgherd.ui.page_request import Page, PageRequest

TAIL = 1000
"""Lines initially read from each pod."""
AT_FIRST = 300
"""Lines initially shown. Each costs a slow browser half a millisecond."""
GATHER = 0.4
"""Seconds for which new lines are gathered before they are sent."""
MOST = 2000
"""New lines that wait for a slow browser; older ones are left out."""
BEAT = 15.0
"""Seconds without a line after which a comment keeps the stream open."""


@dataclass(frozen=True)
class Filter:
    """A log filter. ``text`` ignores case, and ``source`` is a pod. Empty matches all.

    ``level`` is warning, error or all. By default, routine lines are hidden unless ``text`` asks for them.
    """

    level: str = ""
    text: str = ""
    source: str = ""

    def fits(self, line: LogLine) -> bool:
        if not (self.level or self.text) and line.is_routine:
            return False
        bad_enough = self.level in ("", "all") or line.severity in ("error", self.level)
        return bad_enough and self.text.lower() in f"{line.source} {line.text}".lower()

    def of(self, lines: Iterable[LogLine]) -> list[LogLine]:
        """The lines that fit."""
        return [line for line in lines if self.fits(line)]


async def logs(request: PageRequest) -> Page:
    """The last lines."""
    await find(request.session, request.key.name)
    log_filter, pods = _filter(request), await sources(request.session, request.key.name)
    lines, silent = await last_lines(request.session, _chosen(log_filter, pods), TAIL)
    shown = log_filter.of(lines)[-AT_FIRST:]
    content = {"key": request.key, "lines": shown, "silent": silent, "sources": pods, "filter": log_filter}
    return Page("logs.html", {**content, "all": len(lines)}, request.key, live=True)


async def new_lines(request: PageRequest) -> AsyncIterator[tuple[str, list[LogLine]]]:
    """``innerHTML`` with the last lines first, then ``beforeend`` with new ones; empty lists keep the stream open.

    So a page that was away for a while misses nothing.
    """
    log_filter = _filter(request)
    chosen = _chosen(log_filter, await sources(request.session, request.key.name))
    begin = asyncio.Event()
    gathered: list[LogLine] = []

    async def gather() -> None:
        async for line in follow(request.session, chosen):
            gathered.append(line)
            del gathered[:-MOST]
            begin.set()

    reading = asyncio.create_task(gather())
    try:
        lines, _ = await last_lines(request.session, chosen, TAIL)
        yield "innerHTML", log_filter.of(lines)[-AT_FIRST:]
        shown, sent = set(lines), time.monotonic()
        gathered[:] = [line for line in gathered if line not in shown]
        while not reading.done() or gathered:
            await _either(begin, reading)
            await asyncio.sleep(GATHER)
            begin.clear()
            fresh, gathered[:] = log_filter.of(gathered), []
            if fresh or time.monotonic() > sent + BEAT:
                yield "beforeend", fresh
                sent = time.monotonic()
    finally:
        reading.cancel()
        await asyncio.gather(reading, return_exceptions=True)


async def _either(event: asyncio.Event, task: asyncio.Task[None]) -> None:
    waiting = asyncio.create_task(event.wait())
    try:
        await asyncio.wait({waiting, task}, timeout=BEAT, return_when=asyncio.FIRST_COMPLETED)
    finally:  # also when the page was closed meanwhile
        waiting.cancel()


def _filter(request: PageRequest) -> Filter:
    return Filter(request.query("level"), request.query("text"), request.query("source"))


def _chosen(log_filter: Filter, pods: Mapping[str, str]) -> dict[str, str]:
    return {pod: container for pod, container in pods.items() if log_filter.source in ("", pod)}
