"""The page of an import offers the buttons that fit its state, stays small at any size, and shows names as text."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from typing import Any

import pytest

from pgherd.client.operations.requests import as_operation
from pgherd.client.transfers.state import State
from pgherd.client.views.transfer_progress import Details
from pgherd.facts.key import Key
from pgherd.ui import transfer_view
from pgherd.ui.clock import Clock
from pgherd.ui.permissions import RIGHTS, Offers
from pgherd.ui.rendering import TEMPLATES
from pgjobs import Phase, Report
from pgjobs.differences import Comparison, Difference
from pgjobs.transfer import Stage, TransferRequest
from pgjobs.transfer_progress import PAGE_SIZE, DatabaseProgress, Progress, TableProgress, Tables, TableState

MARKUP = '"><img src=x onerror=alert(1)>'
AT = "2026-03-01T10:00:00Z"
BEFORE, AFTER = ("start", "copy", "compare", "ready"), ("start", "copy", "compare", "ready", "switch", "switched")


def state(
    phase: Phase, steps: tuple[str, ...], stage: str = "follow", message: str = "", way: str = "import", **result: str
) -> State:
    status = {"phase": "Running", "steps": [{"name": name, "startTime": AT} for name in steps]}
    operation = as_operation({"metadata": {"name": "one"}, "spec": {"arguments": {"id": "a"}}, "status": status})
    resource = {"metadata": {"name": "acid-a"}, "spec": {} if stage == "end" else {way: {"secretName": "old"}}}
    report = Report(id="token", phase=phase, message=message, result=result)
    return State(resource, way, operation, (), TransferRequest(id="a", stage=Stage(stage)), "acid-a-0", report)


def render(seen: State, details: Details, offers: Offers | None = None, **asked: str) -> str:
    content: dict[str, Any] = {"key": Key("default", "acid-a"), "direction": seen.direction, "base": "/b", "run": None}
    content |= {"clock": Clock(datetime.now(UTC), "UTC"), "offers": offers or Offers("default", {})}
    return TEMPLATES.get_template("transfer.html").render(content, **transfer_view.content(seen, details, "/b", asked))


def large(name: str) -> Details:
    """200 databases with a difference each. The selected one has 20,000 tables."""
    databases = [
        DatabaseProgress(
            source=f"{name}{number:03}",
            target=name,
            phase="blocked" if number == 150 else "ready",
            message=name,
            lag=number,
        )
        for number in range(200)
    ]
    rows = [TableProgress(f"{name}{n}", TableState.IN_SWITCH, 8192, 0, name) for n in range(PAGE_SIZE)]
    counts = {TableState.IN_SWITCH: 20_000}
    tables = Tables(at=0, counts=counts, size=20_000 * 8192, copied=0, found=20_000, page=3, rows=rows)
    found = tuple(Difference.of(one.source, [name], name, name, name, needs_acceptance=True) for one in databases)
    comparison = Comparison(at=AT, differences=found)
    progress = Progress(remote=name, databases=databases, selected=name, tables=tables, comparison=comparison)
    return Details(progress, "", found, len(found))


@pytest.mark.parametrize(
    ("seen", "buttons", "step"),
    [
        (state(Phase.COPY, BEFORE[:2]), ["cancel", "switch"], "Copy"),
        (state(Phase.COPY, BEFORE), ["cancel", "switch"], "Copy"),
        (state(Phase.BLOCKED, BEFORE[:3]), ["cancel", "switch"], "Compare"),
        (state(Phase.START, BEFORE, "switch"), ["cancel"], "Ready"),
        (state(Phase.REFUSED, AFTER[:-1], "switch"), ["cancel", "switch"], "Ready"),
        (state(Phase.SWITCHED, AFTER, "switch"), ["back", "confirm"], "Confirm"),
        (state(Phase.SWITCHED, AFTER, "switch", no_way_back="its slot was lost"), ["confirm"], "Confirm"),
        (state(Phase.START, BEFORE, "end"), [], "Ready"),
        (state(Phase.INTERRUPTED, BEFORE, "end"), ["abandon"], "Ready"),
    ],
)
def test_buttons_and_the_current_step(seen: State, buttons: list[str], step: str) -> None:
    page = render(seen, Details())
    assert re.findall(r'href="/b/(\w+)"', page) == buttons
    assert re.findall(r'aria-current="step"><strong>(\w+)', page) == [step]


def test_buttons_name_the_missing_right() -> None:
    page = render(state(Phase.READY, BEFORE), large("shop"), Offers("default", {"edit": RIGHTS["edit"]}))
    assert re.findall(r'href="/b/(\w+)"', page) == []
    assert "Switch…: it needs the right to patch" in page


def test_long_lists_have_pages_and_begin_with_what_needs_attention() -> None:
    page = render(state(Phase.READY, BEFORE), large("shop"), tables="3", differences="999", databases="x")
    assert len(page) < 40_000
    assert re.findall(r"[\d,]+ to [\d,]+ of [\d,]+", page) == [
        "191 to 200 of 200",
        "1 to 10 of 200",
        "51 to 75 of 20,000",
    ]
    assert re.findall(r"database=(shop\d+)", page)[:2] == ["shop150", "shop000"]
    assert "200 differences need a decision" in page
    assert "the target is 199 B behind" in page
    assert re.findall(r"database=(shop\d+)", render(state(Phase.READY, BEFORE), large("shop"), name="P077")) == [
        "shop077"
    ]


def test_names_stay_text() -> None:
    page = render(state(Phase.BLOCKED, BEFORE, message=MARKUP), large(MARKUP), database=MARKUP, table=MARKUP)
    assert "<img" not in page
    assert "&lt;img" in page


@pytest.mark.parametrize(
    ("way", "steps", "is_closed"),
    [("import", BEFORE, True), ("import", AFTER, False), ("export", BEFORE, False), ("export", AFTER, True)],
)
def test_the_overview_says_when_the_cluster_refuses_writes(way: str, steps: tuple[str, ...], is_closed: bool) -> None:
    closed = transfer_view.summary(state(Phase.START, steps, way=way)).closed
    assert closed == (f"{way}ed databases are read only" if is_closed else "")
