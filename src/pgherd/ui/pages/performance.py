"""The Performance page, its statements and advice, and the confirmation that cancels or terminates a session."""

from __future__ import annotations

import shlex
from datetime import timedelta
from functools import partial
from typing import Any
from urllib.parse import urlencode

from pgdiagnosis.sessions import tree
from pgherd.client.operations.sessions import Signal, find_target, send
from pgherd.client.views.care import read_care
from pgherd.client.views.figures import read_statement
from pgherd.client.views.performance import PERIOD, Performance, Question, read_performance
from pgherd.client.views.sessions import read_sessions
from pgherd.errors import NotFound, PgherdError
from pgherd.facts.key import Key
from pgherd.ui import small_charts
from pgherd.ui.clock import Clock
from pgherd.ui.load_chart import SPLITS, draw
from pgherd.ui.page_request import Page, PageRequest, address, go_to
from pgherd.ui.pages.stopped import unless_stopped

PERIODS = {PERIOD: "30 minutes", 3 * 3600: "3 hours", 24 * 3600: "24 hours"}
STEPS = ("1", "-1", "60", "-60")
"""Seconds by which the arrow keys move the selected time."""


@unless_stopped("Performance")
async def performance(request: PageRequest) -> Page:
    """Show the causes, the load and the statements, now or at the time ``at``."""
    question, problem = _question(request)
    seen = await read_performance(request.session, request.key.name, question)
    content = view(request.key, seen, question, request.clock, _split(request))
    content |= {"problem": problem, "offers": await request.offers()}
    content["session_link"] = partial(_session_link, request)
    return Page("performance.html", content, request.key, live=question.at is None)


def view(key: Key, seen: Performance, question: Question, clock: Clock, split: str = "wait") -> dict[str, Any]:
    """Return what the page shows of a report."""
    return {
        **_choices(key, question, split),
        "seen": seen,
        "splits": SPLITS,
        "chart": draw(seen.report, clock, split),
        "small": small_charts.of_performance(seen.report, clock),
        "locks": tree(seen.report.state.locks),
    }


@unless_stopped("Performance")
async def statement(request: PageRequest) -> Page:
    """Show the plans, figures and history of the statement ``key``."""
    (question, problem), statement_key = _question(request), request.query("key")
    member, report = await read_statement(request.session, request.key.name, statement_key, question)
    content = _choices(request.key, question, _split(request))
    content |= {"problem": problem, "member": member, "report": report, "statement_key": statement_key}
    content["small"] = small_charts.of_statement(report.statement, request.clock) if report.statement else []
    return Page("statement.html", content, request.key)


def _question(request: PageRequest) -> tuple[Question, str]:
    """Return what the URL asks for, and the error if its time cannot be read."""
    seconds = next((seconds for seconds in PERIODS if str(seconds) == request.query("period")), PERIOD)
    at, problem = None, ""
    if request.query("at"):
        try:
            shift = int(request.query("by")) if request.query("by") in STEPS else 0
            at = request.clock.read(request.query("at")) + timedelta(seconds=shift)
        except PgherdError as error:
            problem = str(error)
    return Question(at, seconds, request.query("member")), problem


def _split(request: PageRequest) -> str:
    return request.query("split") if request.query("split") in SPLITS else "wait"


def _choices(key: Key, question: Question, split: str) -> dict[str, Any]:
    """Return the user's choices, the same as a command, and a function for links that keep them."""
    at = question.at.isoformat(timespec="seconds") if question.at else ""
    chosen = {"member": question.member, "period": question.seconds, "at": at, "split": split}

    def link(below: str, **changed: object) -> str:
        given = {name: value for name, value in (chosen | changed).items() if value not in ("", PERIOD, "wait")}
        return address(key, f"/performance{below}?{urlencode(given)}".removesuffix("?"))

    options = [word for name in ("member", "at") if chosen[name] for word in (f"--{name}", str(chosen[name]))]
    command = shlex.join(["pgherd", "slow", key.name, "-n", key.namespace, *options])
    return {"key": key, "question": question, "periods": PERIODS, "split": split, "link": link, "command": command}


@unless_stopped("Performance")
async def advice(request: PageRequest) -> Page:
    """Show advice and the largest tables. Reading them takes a connection to each database, so the page is not live."""
    care = await read_care(request.session, request.key.name)
    return Page("advice.html", {"key": request.key, "care": care}, request.key)


@unless_stopped("Performance")
async def sessions(request: PageRequest) -> Page:
    """List the sessions that exist now. The other pages show samples, which are some seconds old."""
    content: dict[str, Any] = {
        "key": request.key,
        "members": (await read_sessions(request.session, request.key.name)).members,
    }
    content |= {"offers": await request.offers(), "session_link": partial(_session_link, request)}
    return Page("sessions.html", content, request.key, live=True)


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
        sent = await send(request.session, target, signal)
        done = f"Session {pid}: {'the statement was cancelled' if signal is Signal.CANCEL else 'it was terminated'}."
        gap = sent.not_recorded and f" The log does not name you: {sent.not_recorded}"
        return go_to(address(request.key, "/performance/sessions"), done + gap)
    content = {"key": request.key, "target": target, "signal": signal, "offers": await request.offers()}
    return Page("session.html", content, request.key)


def _session_link(request: PageRequest, member: str, signal: str, pid: int, started: float) -> str:
    query = urlencode({"signal": signal, "member": member, "pid": pid, "started": int(started)})
    return address(request.key, f"/performance/session?{query}")
