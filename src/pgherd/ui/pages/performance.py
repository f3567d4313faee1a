"""The Performance page, its page of advice, and the confirmation that cancels or terminates a session."""

from __future__ import annotations

from datetime import timedelta
from functools import partial
from urllib.parse import urlencode

from pgdiagnosis.sessions import tree
from pgherd.client.operations.sessions import Signal, find_target, send
from pgherd.client.views.care import read_care
from pgherd.client.views.performance import PERIOD, Question, read_performance
from pgherd.errors import NotFound, PgherdError
from pgherd.ui.load_chart import draw
from pgherd.ui.page_request import Page, PageRequest, address, go_to

PERIODS = {PERIOD: "30 minutes", 3 * 3600: "3 hours", 24 * 3600: "24 hours"}
STEPS = ("1", "-1", "60", "-60")
"""Seconds by which the arrow keys move the selected time."""


async def performance(request: PageRequest) -> Page:
    """Show the causes, the load and the statements, now or at the time ``at``."""
    seconds = next((seconds for seconds in PERIODS if str(seconds) == request.query("period")), PERIOD)
    at, problem = None, ""
    if request.query("at"):
        try:
            shift = int(request.query("by")) if request.query("by") in STEPS else 0
            at = request.clock.read(request.query("at")) + timedelta(seconds=shift)
        except (PgherdError, OverflowError) as error:
            problem = str(error)
    question = Question(at, seconds, request.query("member"))
    seen = await read_performance(request.session, request.key.name, question)
    content = {
        "key": request.key,
        "seen": seen,
        "question": question,
        "problem": problem,
        "periods": PERIODS,
        "chart": draw(seen.report, request.clock),
        "locks": tree(seen.report.state.locks),
        "offers": await request.offers(),
        "session_link": partial(_session_link, request, seen.member),
    }
    return Page("performance.html", content, request.key, live=at is None)


async def advice(request: PageRequest) -> Page:
    """Show advice and the largest tables. Reading them takes a connection to each database, so the page is not live."""
    care = await read_care(request.session, request.key.name)
    return Page("advice.html", {"key": request.key, "care": care}, request.key)


async def session(request: PageRequest) -> Page:
    """Show a session (GET), or signal it (POST)."""
    pid, word = request.query("pid"), request.query("signal")
    if not (pid.isdecimal() and len(pid) < 10) or word not in tuple(Signal):
        raise NotFound(f"there is no page {request.http.url.path} with these parameters", code=404)
    signal = Signal(word)
    target = await find_target(request.session, request.key.name, request.query("member"), int(pid))
    if request.query("started") != str(target.session.started):
        raise NotFound(f"session {pid} on {target.member} has ended", code=404)
    if request.http.method == "POST":
        await send(request.session, target, signal)
        return go_to(address(request.key, "/performance"))
    content = {"key": request.key, "target": target, "signal": signal, "offers": await request.offers()}
    return Page("session.html", content, request.key)


def _session_link(request: PageRequest, member: str, signal: str, pid: int, started: int) -> str:
    query = urlencode({"signal": signal, "member": member, "pid": pid, "started": started})
    return address(request.key, f"/performance/session?{query}")
