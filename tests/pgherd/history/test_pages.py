from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta

from hypothesis import given
from hypothesis import strategies as st

from pgherd.history.ledger import Entry, Ledger, RecordedStep
from pgherd.history.pages import PAGE, load, older, store

START = datetime(2026, 12, 17, 12, tzinfo=UTC)


def entry(number: int) -> Entry:
    began = START + timedelta(minutes=number)
    step = RecordedStep(
        f"recreate Pod/demo-{number % 3}", "the pod template changed", "RecreatePod", began, only=str(number)
    )
    return Entry(number=number, began=began, steps=(step,), ended=began)


@given(st.integers(0, 300), st.sampled_from([1, 40, 100, 1000]))
def test_only_old_entries_are_dropped(count: int, limit: int) -> None:
    """Like the operator, this writes merge patches that contain only the recent entries."""
    data: dict[str, str] = {}
    pages: dict[str, str] = {}
    for number in range(1, count + 1):
        ledger = load(data)
        stored = store(Ledger(number=number + 1, entries=(*ledger.entries, entry(number))), limit)
        data.update(stored.data)
        pages.update({name: page for name, page in stored.binary_data.items() if page is not None})
        for name in (name for name, page in stored.binary_data.items() if page is None):
            pages.pop(name, None)
        assert load(data) == stored.ledger
    kept = [item.number for item in (*older(pages), *load(data).entries)]
    assert kept == list(range(count - len(kept) + 1, count + 1))
    assert min(count, limit) <= len(kept) <= max(limit, PAGE) + 2 * PAGE


def test_a_corrupt_history_starts_empty() -> None:
    assert load({"recent": "{"}) == load({"recent": '{"number": "x"}'}) == load({}) == Ledger()


def test_a_thousand_entries_fit_many_times_into_a_config_map() -> None:
    ledger, size = Ledger(), 0
    for number in range(1, 1001):
        stored = store(Ledger(entries=(*ledger.entries, entry(number))), 1000)
        ledger = stored.ledger
        size += sum(len(page or "") for page in stored.binary_data.values())
    assert size + len(json.dumps(stored.data)) < 100_000
