"""Pure functions that update the history of a cluster in each pass.

::

    begin ──► steps are recorded ──► the next pass starts other steps, or has nothing to do ──► steps have ended
                    │
                    └─ planned again: the step failed or the operator crashed first; it is recorded only once

A step that disturbs clients ends when the cluster is healthy again, not when its request returns. It stays open while
the plan waits. Its duration is known only if the same operator process saw it start and end.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta

import msgspec

from pgherd.api.operation import KIND
from pgherd.history.ledger import Cause, Entry, Ledger, Origin, RecordedStep
from pgherd.plan.operations.steps import ForOperation, is_bookkeeping
from pgherd.plan.plan import Plan
from pgherd.plan.steps import Delete, PatchDynamicConfiguration, RestartMember, Step

EACH = 12
"""Number of quiet steps of one kind that are listed individually per pass. Further ones are only counted."""
TAKEN_OVER_WITHIN = timedelta(minutes=10)
"""Time within which a crashed operator is replaced. An identical step planned later counts as a new one."""
LATE = timedelta(minutes=2)
"""Patroni and the members report the effects of a change by then: a few of Patroni's loops."""
CONTINUED = "it continues an earlier edit"
LONGEST = 200
"""Maximum steps per entry. A cluster that never converges continues in a new entry with the same causes."""


@dataclass(frozen=True)
class Times:
    """The current time, and the time when this operator became leader. Earlier steps belong to a predecessor."""

    now: datetime
    leading_since: datetime


def begin(ledger: Ledger, plan: Plan, causes: tuple[Cause, ...], times: Times) -> Ledger:
    """Record the steps that a pass is about to take. A new cause starts a new entry.

    A closed entry is reopened if an effect of its change is reported late.
    """
    steps = recorded(plan.effects, times.now)
    planned = frozenset(step.identity for step in steps)
    if not causes and _are_late_effects(ledger, steps, times):
        ledger = _replace_last(ledger, msgspec.structs.replace(ledger.entries[-1], ended=None, waiting=()))
    entry = ledger.open
    if entry is None and not causes and not steps:
        return ledger  # the pass only updates the status of an operation
    if entry is not None and causes:
        causes = (*causes, *_unfinished_edits(entry))
        ledger = _replace_last(ledger, _end(entry, times, undone=planned))
        entry = None
    elif entry is not None and len(entry.steps) > LONGEST:
        causes = entry.causes
        ledger = _replace_last(ledger, _end(entry, times, undone=planned))
        entry = None
    if entry is None:
        entry = Entry(number=ledger.number, began=times.now, causes=causes)
        ledger = msgspec.structs.replace(ledger, number=ledger.number + 1, entries=(*ledger.entries, entry))
    goes_on = plan.wait is not None and not any(step.noticeable for step in steps)
    recently = times.leading_since - TAKEN_OVER_WITHIN
    previous = tuple(
        step
        if (step.identity in planned and step.began > recently) or (goes_on and step.noticeable)
        else _ended(step, times)
        for step in entry.steps
    )
    known = {step.identity for step in previous if not step.ended}
    new = tuple(step for step in steps if step.identity not in known)
    return _replace_last(ledger, msgspec.structs.replace(entry, steps=previous + new))


def _unfinished_edits(entry: Entry) -> list[Cause]:
    """Return the edits of an interrupted entry whose disturbing steps are still to come, in the next entry.

    Their changed fields stay with the first entry, so that each is listed once. Without a forecast, as after a crash,
    an edit counts as unfinished until one of its steps has disturbed clients.
    """
    done = Counter(step.what for step in entry.steps if step.noticeable)
    is_finished = bool(done) if entry.forecast is None else not Counter(entry.forecast) - done
    if is_finished:
        return []
    edits = [cause for cause in entry.causes if cause.origin is Origin.MANIFEST and cause.edits]
    return [msgspec.structs.replace(cause, changes=(), note=CONTINUED) for cause in edits[-EACH:]]


def _are_late_effects(ledger: Ledger, steps: Iterable[RecordedStep], times: Times) -> bool:
    """True if the steps belong to the last entry, which was closed too early.

    Patroni reports a pending restart some seconds after a parameter changes, and some parameters need a second restart.
    Reinitializing a replica is never a late effect: only a ``Rebuild`` operation plans it, and that is a new cause.
    """
    entry = ledger.entries[-1] if ledger.entries else None
    if entry is None or entry.ended is None or times.now - entry.ended > LATE or entry.forecast is None:
        return False
    done = Counter(step.what for step in entry.steps if step.noticeable)
    missing = Counter(entry.forecast) - done
    configured = any(step.kind == PatchDynamicConfiguration.__name__ for step in entry.steps)
    return any(
        step.what in missing or (configured and step.kind == RestartMember.__name__)
        for step in steps
        if step.noticeable
    )


def add_forecast(ledger: Ledger, forecast: Iterable[str], number: int | None = None) -> Ledger:
    """Attach the predicted disturbing steps to the entry of that number, by default the last one."""
    number = ledger.entries[-1].number if number is None else number
    entries = tuple(
        msgspec.structs.replace(entry, forecast=tuple(forecast)) if entry.number == number else entry
        for entry in ledger.entries
    )
    return msgspec.structs.replace(ledger, entries=entries)


def rest(ledger: Ledger, waiting: Iterable[str], times: Times) -> Ledger:
    """Close the open entry. ``waiting`` lists the changes that are still held back."""
    entry = ledger.open
    if entry is None:
        return ledger
    return _replace_last(ledger, msgspec.structs.replace(_end(entry, times), waiting=tuple(waiting)))


def rested(ledger: Ledger, since: datetime | None, times: Times) -> Ledger:
    """Close the open entry if the cluster reached its desired state (at ``since``) after the last step started.

    This applies to quiet steps and to a predecessor's steps. This operator's own disturbing steps end later, when it
    sees the cluster healthy. Entries of operations stay open, because the cluster's state does not show their progress.
    """
    entry = ledger.open
    if entry is None or since is None or any(cause.origin is Origin.OPERATION for cause in entry.causes):
        return ledger
    if any(step.began.replace(microsecond=0) > since for step in entry.steps):
        return ledger
    if any(step.noticeable and not step.ended and step.began >= times.leading_since for step in entry.steps):
        return ledger
    return rest(ledger, (), times)


def fail(ledger: Ledger, failures: Mapping[tuple[str, str], str]) -> Ledger:
    """Record the first error of each failed step. ``failures`` is keyed by step identity."""
    entry = ledger.open
    if entry is None or not failures:
        return ledger
    steps = tuple(
        msgspec.structs.replace(step, failed=failures[step.identity])
        if step.identity in failures and not step.ended and not step.failed
        else step
        for step in entry.steps
    )
    return _replace_last(ledger, msgspec.structs.replace(entry, steps=steps))


def pause(ledger: Ledger, number: int, measured: RecordedStep, seconds: float) -> Ledger:
    """Record the write pause that a step of entry ``number`` caused."""
    entries = tuple(
        msgspec.structs.replace(entry, steps=tuple(_paused(step, measured, seconds) for step in entry.steps))
        if entry.number == number
        else entry
        for entry in ledger.entries
    )
    return msgspec.structs.replace(ledger, entries=entries)


def recorded(steps: Iterable[Step], now: datetime) -> tuple[RecordedStep, ...]:
    """Convert steps to history records. Many quiet steps of one kind are collapsed."""
    written: list[RecordedStep] = []
    places: dict[str, list[int]] = {}
    for step in steps:
        if is_bookkeeping(step) or _deletes_operation(step):
            continue
        line = _line(step, now)
        alike = places.setdefault(line.kind, [])
        if len(alike) == EACH and not line.noticeable:
            last = written[alike[-1]]
            written[alike[-1]] = msgspec.structs.replace(last, alike=last.alike + 1)
            continue
        alike.append(len(written))
        written.append(line)
    return tuple(written)


def identity(step: Step) -> tuple[str, str]:
    """The identity that the step has in the record."""
    inner = step.step if isinstance(step, ForOperation) else step
    return step.describe(), getattr(inner, "uid", "") or getattr(inner, "started_at", "")


def _deletes_operation(step: Step) -> bool:
    """Each new operation pushes out an old one. That step is no part of what the user asked for."""
    return isinstance(step, Delete) and step.kind == KIND


def _line(step: Step, now: datetime) -> RecordedStep:
    inner = step.step if isinstance(step, ForOperation) else step
    what, only = identity(step)
    return RecordedStep(
        what=what, why=step.reason, kind=type(inner).__name__, began=now, impact=str(step.impact), only=only
    )


def _paused(step: RecordedStep, measured: RecordedStep, seconds: float) -> RecordedStep:
    same = step.identity == measured.identity and step.began == measured.began
    return msgspec.structs.replace(step, paused=round(seconds, 2)) if same else step


def _end(entry: Entry, times: Times, undone: frozenset[tuple[str, str]] = frozenset()) -> Entry:
    steps = tuple(step if step.identity in undone else _ended(step, times) for step in entry.steps)
    return msgspec.structs.replace(entry, steps=steps, ended=times.now)


def _ended(step: RecordedStep, times: Times) -> RecordedStep:
    if step.ended:
        return step
    watched = step.noticeable and step.began >= times.leading_since
    seconds = round((times.now - step.began).total_seconds(), 1) if watched else None
    return msgspec.structs.replace(step, ended=True, seconds=seconds)


def _replace_last(ledger: Ledger, entry: Entry) -> Ledger:
    return msgspec.structs.replace(ledger, entries=(*ledger.entries[:-1], entry))
