"""Describes a history entry: its intent, its causes, its steps and its outcome."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from pgdiagnosis.units import counted, number, whole_duration
from pgherd.history import intent
from pgherd.history.ledger import REQUESTED, Cause, Entry, Origin, RecordedStep
from pgherd.plan.steps import describe_impact

SHOWN = 3
"""Number of changes that fit on one line."""


def title(entry: Entry) -> str:
    """Say what was intended. An entry without a known intent is named after its most noticeable step."""
    phrases = [phrase for cause in entry.causes for phrase in _intents(cause)]
    if len(phrases) > SHOWN:
        phrases[SHOWN:] = [counted(len(phrases) - SHOWN, "more change")]
    if entry.failed_over:
        phrases.append(_failover(entry))
    main = max(entry.steps, key=lambda step: (step.moves_leader, step.noticeable), default=None)
    return "; ".join(phrases) or (main.what if main else "nothing had to be done")


def _intents(cause: Cause) -> list[str]:
    if cause.request:
        return [intent.of_request(cause.request)]
    if cause.origin is Origin.CONFIGURATION:
        options = [change.path for change in cause.changes]
        if "pgherd" in options:
            return ["updated the operator"]
        return [f"changed the operator's {intent.listed(options[:SHOWN], len(options[SHOWN:]))}"]
    if cause.origin is Origin.MANIFEST and not cause.edits:
        return ["changed the manifest"]
    return [intent.past(intent.of_edit(edit)) for edit in cause.edits]


def impact(entry: Entry) -> str:
    """Say in a few words what clients noticed. Empty for a creation, which has no clients."""
    if entry.stopped:
        return "the database was stopped"
    noticed = Counter(describe_impact(step.impact) for step in entry.steps if step.noticeable)
    parts = [kind if count == 1 else f"{kind} ({count})" for kind, count in noticed.items()]
    if entry.paused:
        parts.append(f"writes paused {number(entry.paused)} s")
    elif entry.paused_at_least:
        parts.append(f"writes paused at least {number(entry.paused_at_least)} s")
    elif entry.paused is None and not entry.in_progress:
        parts.append("pause not measured")
    if entry.waited != 0:
        parts.append("waits not measured" if entry.waited is None else f"clients waited {number(entry.waited)} s")
    return ", ".join(parts) or ("" if entry.created or entry.in_progress else "no client impact")


def state(entry: Entry) -> str:
    """Say why the intent was not fulfilled when the entry was last written. Empty if it was."""
    if entry.in_progress:
        return "failing" if any(step.failed and not step.ended for step in entry.steps) else "in progress"
    return "held back" if entry.waiting else ""


def reason(entry: Entry) -> str:
    """Say in one line who or what caused it. An entry without a cause uses the reason of its first step."""
    if not entry.causes:
        return entry.steps[0].why if entry.steps else ""
    return "; ".join(map(_cause, entry.causes))


def reasons(entry: Entry) -> Iterator[str]:
    """Yield the causes with one line per changed field."""
    for cause in entry.causes:
        if cause.changes and cause.origin is not Origin.FAILOVER:
            yield f"{_cause(cause)}:"
            yield from (f"  {change}" for change in cause.changes)
        else:
            yield _cause(cause)


def line(step: RecordedStep) -> str:
    """Describe one step with its duration and outcome."""
    alike = f" and {step.alike} like it" if step.alike else ""
    took = f", {step.seconds:g} s" if step.seconds is not None else ""
    stopped = f", no writes for {step.paused:g} s" if step.paused else ""
    failed = f"; the first attempt failed: {step.failed}" if step.failed else ""
    return f"{step.what}{alike}{took}{stopped}{failed}"


def outcome(entry: Entry) -> Iterator[str]:
    """Yield the duration, the write pause and any deviations from the forecast."""
    yield from (f"result: {request.result}" for request in entry.requests if request.result)
    if entry.in_progress:
        yield "in progress"
        return
    if entry.ended and any(step.noticeable for step in entry.steps):
        yield f"it took {whole_duration((entry.ended - entry.began).total_seconds())}; {_writes(entry)}"
    elif entry.failed_over:
        yield _writes(entry)
    if entry.waited != 0:
        yield impact(entry)  # no forecast knows the locks of a migration
    elif entry.forecast is not None:
        more, fewer = deviations(entry)
        if entry.failed_over:
            more = (_failover(entry), *more)
        if not more and not fewer:
            yield (
                "the impact on clients matched the forecast" if entry.forecast else "no impact on clients, as forecast"
            )
        yield from (f"not in the forecast: {message}" for message in more)
        yield from (f"forecast, but not done yet: {message}" for message in fewer)
    yield from (f"still waiting: {waiting}" for waiting in entry.waiting)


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
    if entry.paused is None and entry.paused_at_least:
        return f"writes paused for {entry.paused_at_least:g} s, and a further pause was not measured"
    if entry.paused is None:
        return "the write pause was not measured"
    return f"writes paused for {entry.paused:g} s" if entry.paused else "writes were not interrupted"


def _cause(cause: Cause) -> str:
    match cause.origin:
        case Origin.CREATION:
            return "a new manifest was applied"
        case Origin.OPERATION:
            return f"requested by {cause.by or f'PostgresOperation {cause.note}'}"
        case Origin.FAILOVER:
            change = "switchover" if cause.by == REQUESTED else "failover"
            kind = f"{change} through {cause.by}" if cause.by else "automatic failover"
            return cause.note if cause.led_before else f"{kind}: {cause.note}"
        case Origin.CONFIGURATION:
            return "the operator's configuration was changed"
    return f"{cause.note or 'the manifest was changed'}{_writer(cause)}"


def _writer(cause: Cause) -> str:
    return f" by {cause.by}" if cause.by else ""
