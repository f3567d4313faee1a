"""What the page of an import or export shows: its headline, its steps, and pages of long lists. Pure."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import Any, Generic, TypeVar
from urllib.parse import urlencode

from pgherd.client.transfers.decisions import refusal
from pgherd.client.transfers.state import NEEDS_USER, State
from pgherd.client.views.transfer_progress import Details, accepted_in
from pgherd.facts.objects.operations import PostgresOperation
from pgjobs import Phase
from pgjobs.transfer_progress import PAGE_SIZE, DatabaseProgress, Selection, TableState
from pgjobs.values import parse_time

T = TypeVar("T")

PARAMETERS = ("database", "name", "databases", "table", "tables", "differences")
"""The selected database; the search for databases and their page; the same for tables; the page of differences."""
LABELS = {"abandon": "Abandon", "cancel": "Cancel", "back": "Switch back", "switch": "Switch", "confirm": "Confirm"}
LISTED = 10
"""Databases or differences on one page."""
PHASES: dict[str, tuple[str, str]] = {
    Phase.START: ("changing", "Checking both servers"),
    Phase.COPY: ("changing", "Copying"),
    Phase.COMPARE: ("changing", "Comparing"),
    Phase.READY: ("healthy", "Ready to switch"),
    Phase.SWITCH: ("changing", "Moving the writes"),
    Phase.SWITCHED: ("healthy", "Switched"),
    Phase.BLOCKED: ("degraded", "Blocked"),
    Phase.PAUSED: ("degraded", "Paused"),
    Phase.INTERRUPTED: ("degraded", "Interrupted"),
    Phase.REFUSED: ("failed", "Refused"),
    Phase.UNSTARTED: ("failed", "Cannot start"),
    Phase.DONE: ("changing", "Finishing"),
    Phase.CANCELLED: ("changing", "Cancelling"),
}
"""The mark and the title of each phase."""
WAITING = ("unknown", "Waiting")
TABLE_MARKS = {
    TableState.DIFFERS: "degraded",
    TableState.COPYING: "changing",
    TableState.WAITING: "unknown",
    TableState.IN_SWITCH: "unknown",
    TableState.COPIED: "changing",
    TableState.EQUAL: "healthy",
}
STEPS = {
    "start": "Check",
    "copy": "Copy",
    "compare": "Compare",
    "ready": "Ready",
    "switch": "Switch",
    "switched": "Confirm",
}
"""Titles by the name of the operation's step."""
URGENCY = ("failed", "degraded", "changing", "unknown", "healthy")


@dataclass(frozen=True)
class Step:
    """``state`` is done, current or next."""

    title: str
    state: str
    began: datetime | None


@dataclass(frozen=True)
class Summary:
    """The state of a transfer. ``closed`` says which of the cluster's databases refuse writes, if any."""

    direction: str
    mark: str
    title: str
    message: str
    closed: str = ""


@dataclass(frozen=True)
class Paged(Generic[T]):
    """Page ``number`` of a list with ``total`` entries, ``size`` to a page."""

    rows: Sequence[T]
    number: int
    total: int
    size: int = LISTED

    @classmethod
    def of(cls, entries: Sequence[T], number: int) -> Paged[T]:
        """Select a page. A number out of range selects the nearest one, because lists change while they are open."""
        number = max(1, min(number, math.ceil(len(entries) / LISTED)))
        return cls(entries[(number - 1) * LISTED : number * LISTED], number, len(entries))

    @property
    def first(self) -> int:
        return (self.number - 1) * self.size + 1

    @property
    def last(self) -> int:
        return self.first + len(self.rows) - 1


def content(state: State, details: Details, path: str, asked: Mapping[str, str]) -> dict[str, Any]:
    """Return the content of the page at ``path``. ``asked`` are its :data:`PARAMETERS`."""
    progress, accepted = details.progress, accepted_in(state)
    databases, tables = (progress.databases, progress.tables) if progress else ([], None)
    differences = sorted(details.differences or (), key=lambda one: (not one.needs_acceptance, one.id in accepted))
    is_next = state.phase is Phase.SWITCHED or (state.phase is Phase.READY and not details.unaccepted)
    return {
        "summary": summary(state, details.unaccepted),
        "is_running": state.operation is not None,
        "is_switched": state.is_switched,
        "phase": state.phase,
        "section": state.section,
        "steps": steps(state),
        "buttons": {mode: label for mode, label in LABELS.items() if _is_offered(state, mode)},
        "suggested": ("confirm" if state.is_switched else "switch") if is_next else "",
        "details": details,
        "progress": progress,
        "accepted": accepted,
        "lag": max((one.lag for one in databases if one.lag is not None), default=None),
        "differences": Paged.of(differences, _number(asked, "differences")),
        "databases": Paged.of(_by_urgency(databases, asked.get("name", "").strip()), _number(asked, "databases")),
        "tables": Paged(tables.rows, tables.page, tables.found, PAGE_SIZE) if tables else None,
        "asked": asked,
        "link": partial(_link, path, asked),
        "labels": LABELS,
        "phase_of": _phase_of,
        "table_marks": TABLE_MARKS,
    }


def selection_of(asked: Mapping[str, str]) -> Selection:
    """Return the tables that the parameters select."""
    search = asked.get("table", "").strip()
    return Selection(database=asked.get("database", ""), search=search, page=_number(asked, "tables"))


def id_of(state: State) -> str:
    """Return the id of the transfer that the page shows: the requested one, or else the last."""
    last = _last(state)
    return last.spec.arguments["id"] if last is not None else state.request.id


def summary(state: State, unaccepted: int | None = None) -> Summary:
    """``unaccepted`` counts the differences that prevent the switch. The default is the count in the report."""
    direction, operation, report = state.direction, state.operation, state.report
    if (last := _last(state)) is not None:
        mark, title = ("healthy", "Finished") if last.status.phase == "Succeeded" else ("unknown", "Not completed")
        return Summary(direction, mark, title, last.status.message)
    if operation is None and state.section is not None:
        return Summary(direction, *WAITING, "The operator has not started it. The Overview shows what it waits for.")
    if operation is None:
        return Summary(direction, "unknown", f"No {direction}", f"This cluster has no record of an {direction}.")
    if unaccepted is None:
        unaccepted = state.reported.unaccepted
    mark, title = _phase_of(state.phase or "")
    message = report.message if report else operation.status.message
    if state.phase is Phase.READY and unaccepted:
        needs = "difference needs" if unaccepted == 1 else "differences need"
        mark, title = "degraded", f"{unaccepted:,} {needs} a decision"
        message = f"The copy is complete. The switch waits until you fix or accept the differences of the {direction}."
    # This cluster is read-only as the target before the switch, and as the source after it.
    closed = f"{direction}ed databases are read only" if state.is_switched == (direction == "export") else ""
    return Summary(direction, mark, title, message, closed)


def steps(state: State) -> list[Step]:
    """Return the steps. While the worker is blocked or silent, the last recorded step before the switch is current."""
    names = list(STEPS)
    recorded = {step.name: step.start_time for step in state.operation.status.steps} if state.operation else {}
    reached = [name for name in names[: names.index("switch")] if name in recorded] or names[:1]
    # Each new request begins with a check, even if the copy is complete.
    reported = state.phase if state.phase in names[1:] else reached[-1]
    position = len(names) - 1 if state.is_switched else names.index(str(reported))
    found = []
    for number, (name, title) in enumerate(STEPS.items()):
        began = recorded.get(name) if number <= position and name != "switched" else None
        word = "done" if number < position else "current" if number == position else "next"
        found.append(Step(title, word, parse_time(began)))
    return found


def _last(state: State) -> PostgresOperation | None:
    """Return the last operation, unless another is running or requested."""
    is_over = state.operation is None and (state.section is None or state.is_complete)
    return next(iter(state.finished), None) if is_over else None


def _is_offered(state: State, mode: str) -> bool:
    """A command can be repeated to see its progress. A button is offered only if it changes something."""
    if refusal(state, mode):
        return False
    if state.is_ending:
        return mode == "abandon" and state.phase in (*NEEDS_USER, Phase.INTERRUPTED)
    if state.is_complete or state.has_returned:
        return mode == "confirm"
    if mode == "switch":
        return not state.is_switched and (state.stage != "switch" or state.phase in NEEDS_USER)
    return True


def _phase_of(phase: str) -> tuple[str, str]:
    return PHASES.get(phase, WAITING)


def _by_urgency(databases: Sequence[DatabaseProgress], search: str) -> list[DatabaseProgress]:
    found = [one for one in databases if any(search.casefold() in name.casefold() for name in (one.source, one.target))]
    return sorted(found, key=lambda one: (URGENCY.index(_phase_of(one.phase)[0]), one.source))


def _number(asked: Mapping[str, str], name: str) -> int:
    text = asked.get(name, "")
    return int(text) if text.isdecimal() and len(text) < 10 else 1


def _link(path: str, asked: Mapping[str, str], **changes: object) -> str:
    """Return the page's address with other parameters. An empty value removes one."""
    return f"{path}?{urlencode({name: value for name, value in {**asked, **changes}.items() if value})}"
