"""The Logs page: the live logs of all members and poolers, merged by time."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Mapping
from contextlib import suppress
from datetime import timedelta
from urllib.parse import urlencode

from pgherd.client.views.log_lines import LogLine, follow_cluster, sources
from pgherd.client.views.log_search import LogFilter, LogSearch, search_logs
from pgherd.client.views.overview import find
from pgherd.ui.page_request import Page, PageRequest

AT_FIRST = 300
"""Lines initially shown. Each costs a slow browser half a millisecond."""
GATHER = 0.4
"""Seconds for which new lines are gathered before they are sent."""
MOST = 2000
"""New lines that wait for a slow browser; older ones are left out."""
BEAT = 15.0
"""Seconds without a line after which a comment keeps the stream open."""
FIELDS = ("source", "level", "role", "text")


async def logs(request: PageRequest) -> Page:
    """The last lines that fit, or those up to the time ``until``. Only the former are live."""
    await find(request.session, request.key.name)
    only, pods = _filter(request), await sources(request.session, request.key.name)
    found, asked = await _search(request, pods, only), {name: request.query(name) for name in FIELDS}
    older = ""
    if found.has_earlier and (first := found.lines[0].time):
        # Lines can share their time, so the first one is repeated, unless that would show the same page again.
        until = first - timedelta(microseconds=first == only.until)
        older = urlencode({**asked, "until": until.isoformat()})
    content = {"key": request.key, "found": found, "sources": pods, "asked": asked, "until": only.until, "older": older}
    return Page("logs.html", {**content, "offers": await request.offers()}, request.key, live=only.until is None)


async def new_lines(request: PageRequest) -> AsyncIterator[tuple[str, list[LogLine]]]:
    """``innerHTML`` with the last lines first, then ``beforeend`` with new ones; empty lists keep the stream open.

    So a page that was away for a while misses nothing.
    """
    only, pods = _filter(request), await sources(request.session, request.key.name)
    arrived = asyncio.Event()
    gathered: list[LogLine] = []

    async def gather() -> None:
        async for line in follow_cluster(request.session, request.key.name, request.query("source")):
            if only.fits(line):
                gathered.append(line)
                del gathered[:-MOST]
                arrived.set()

    reading = asyncio.create_task(gather())
    try:
        lines = list((await _search(request, pods, only)).lines)
        yield "innerHTML", lines
        gathered[:] = [line for line in gathered if line not in lines]
        while not reading.done():
            with suppress(TimeoutError):
                async with asyncio.timeout(BEAT):
                    await arrived.wait()
            await asyncio.sleep(GATHER)
            arrived.clear()
            fresh, gathered[:] = list(gathered), []
            yield "beforeend", fresh
    finally:
        reading.cancel()
        await asyncio.gather(reading, return_exceptions=True)


def _filter(request: PageRequest) -> LogFilter:
    """Routine lines are hidden, unless the level ``all`` or a text asks for them."""
    level, text, until = map(request.query, ("level", "text", "until"))
    return LogFilter(
        until=request.clock.read(until) if until else None,
        role=request.query("role").strip(),
        severity=level if level in ("warning", "error") else "",
        text=text,
        with_routine=level == "all" or bool(text),
    )


async def _search(request: PageRequest, pods: Mapping[str, str], only: LogFilter) -> LogSearch:
    chosen = {pod: container for pod, container in pods.items() if request.query("source") in ("", pod)}
    return await search_logs(request.session, chosen, only, AT_FIRST)
