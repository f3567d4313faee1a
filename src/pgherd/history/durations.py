"""Measured durations and write pauses of a cluster's past steps, used by the next forecast."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from statistics import median

from pgherd.history.ledger import Entry, RecordedStep

LAST = 5
"""Number of recent steps per kind that count. Older ones no longer represent the cluster."""


def measured(entries: Iterable[Entry]) -> dict[str, float]:
    """Kind of step → median of its last durations in seconds; kinds that were never measured are absent."""
    return _medians((step.kind, step.seconds) for step in _done(entries))


def pauses(entries: Iterable[Entry]) -> dict[str, float]:
    """Kind of step → median of its last pauses of writes in seconds; steps without one do not count."""
    return _medians((step.kind, step.paused) for step in _done(entries) if step.moves_leader)


def _done(entries: Iterable[Entry]) -> Iterator[RecordedStep]:
    """Return the steps that ran in full. A failed operation can stop early, even before it pauses writes."""
    whole = (entry for entry in entries if all(request.succeeded is not False for request in entry.requests))
    return (step for entry in whole for step in entry.steps if not step.failed)


def _medians(figures: Iterable[tuple[str, float | None]]) -> dict[str, float]:
    by_kind: dict[str, list[float]] = {}
    for kind, seconds in figures:
        if seconds is not None:
            by_kind.setdefault(kind, []).append(seconds)
    return {kind: median(values[-LAST:]) for kind, values in by_kind.items()}
