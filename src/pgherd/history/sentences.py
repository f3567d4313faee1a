"""Describes a history entry: its causes, its steps and its outcome."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from pgherd.history.ledger import Cause, Entry, Origin, RecordedStep

SHOWN = 3
"""Number of changed fields that fit on one line."""


def reason(entry: Entry) -> str:
    """Return the causes in one line. An entry without a cause uses the reason of its first step."""
    if not entry.causes:
        return entry.steps[0].why if entry.steps else ""
    return "; ".join(_cause(cause, SHOWN) for cause in entry.causes)


def reasons(entry: Entry) -> Iterator[str]:
    """Yield the causes with one line per changed field."""
    for cause in entry.causes:
        if cause.changes and cause.origin is not Origin.FAILOVER:
            message = "the operator's configuration" if cause.origin is Origin.CONFIGURATION else "the manifest"
            yield f"{message} was changed{_writer(cause)}:"
            yield from (f"  {change}" for change in cause.changes)
        else:
            yield _cause(cause, SHOWN)


def summary(entry: Entry) -> str:
    """Summarize the steps by their impact on clients."""
    noticed = Counter(step.impact for step in entry.steps if step.noticeable)
    silent = [step for step in entry.steps if not step.noticeable]
    quiet = sum(1 + step.alike for step in silent)
    parts = [_failover(entry)] if entry.failed_over else []
    parts += [impact if count == 1 else f"{impact} ({count})" for impact, count in noticed.items()]
    if quiet == 1 and not parts:
        return silent[0].what
    if quiet:
        parts.append(f"{quiet} {'quiet ' if entry.noticed else ''}step{'s' if quiet > 1 else ''}")
    return ", ".join(parts) or "nothing had to be done"


def line(step: RecordedStep) -> str:
    """Describe one step with its duration and outcome."""
    alike = f" and {step.alike} like it" if step.alike else ""
    took = f", {step.seconds:g} s" if step.seconds is not None else ""
    stopped = f", no writes for {step.paused:g} s" if step.paused else ""
    failed = f"; refused at first: {step.failed}" if step.failed else ""
    return f"{step.what}{alike}{took}{stopped}{failed}"


def outcome(entry: Entry) -> Iterator[str]:
    """Yield the duration, the write pause and any deviations from the forecast."""
    if entry.ended is None:
        yield "in progress"
        return
    if any(step.noticeable for step in entry.steps):
        yield f"it took {(entry.ended - entry.began).total_seconds():.0f} s; {_writes(entry)}"
    elif entry.noticed:
        yield _writes(entry)
    if entry.forecast is not None:
        more, fewer = deviations(entry)
        if entry.failed_over:
            more = (_failover(entry), *more)
        if not more and not fewer:
            yield (
                "the impact on clients matched the forecast" if entry.forecast else "no impact on clients, as forecast"
            )
        yield from (f"not in the forecast: {message}" for message in more)
        yield from (f"forecast, but not done yet: {message}" for message in fewer)
    yield from (f"left waiting: {waiting}" for waiting in entry.waiting)


def _failover(entry: Entry) -> str:
    leaders = [cause for cause in entry.causes if cause.origin is Origin.FAILOVER]
    return "the primary started again" if all(cause.led_before for cause in leaders) else "another member took over"


def deviations(entry: Entry) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the disturbing steps that were done but not forecast, and those forecast but not done."""
    done = Counter(step.what for step in entry.steps if step.noticeable)
    predicted = Counter(entry.forecast or ())
    return tuple((done - predicted).elements()), tuple((predicted - done).elements())


def _writes(entry: Entry) -> str:
    if entry.stopped:
        return "the database was stopped"
    if entry.paused is None:
        return "the write pause was not measured"
    return f"writes paused for {entry.paused:g} s" if entry.paused else "writes were not interrupted"


def _cause(cause: Cause, shown: int) -> str:
    match cause.origin:
        case Origin.CREATION:
            return "the cluster was created"
        case Origin.OPERATION:
            return f"requested by PostgresOperation {cause.note}"
        case Origin.FAILOVER:
            kind = f"switchover through {cause.by}" if cause.by else "automatic failover"
            return cause.note if cause.led_before else f"{kind}: {cause.note}"
    changes = [str(change) for change in cause.changes[:shown]]
    more = f" and {len(cause.changes) - shown} more" if len(cause.changes) > shown else ""
    whose = "the operator's " if cause.origin is Origin.CONFIGURATION else ""
    return f"{whose}{', '.join(changes) or cause.note}{more}{_writer(cause)}"


def _writer(cause: Cause) -> str:
    return f" by {cause.by}" if cause.by else ""
