"""``pgherd history`` and ``pgherd why``: past changes, their reasons, and changes that are held back."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial

from pgdiagnosis.incidents import Incident
from pgdiagnosis.units import counted, duration, quantity, whole_duration
from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.cli.selection import ClusterSelection, show_each
from pgherd.client.recovery.timestamps import read_time
from pgherd.client.results.diagnosis import History, Reasons
from pgherd.client.session import LightSession, ReadingSession, Session
from pgherd.client.views.overview import find
from pgherd.client.views.performance import read_incidents
from pgherd.errors import ManifestError
from pgherd.facts.key import Key
from pgherd.history import sentences
from pgherd.history.ledger import Entry
from pgherd.history.timeline import in_order
from pgherd.observe.history import read_history
from pgherd.plan.steps import Wait

LAST = 3
"""Number of entries that ``why`` shows without ``--at``."""
NEARBY = 600
"""Seconds around an incident in which ``--at`` shows it."""
MANY = 12
"""Entries with more steps than this are summarized, except with ``--at``."""


@dataclass(frozen=True)
class HistoryOptions:
    """Options of ``history``. ``most`` limits the output to the latest entries; 0 shows all."""

    most: int = 20
    form: Format = Format.TABLE


async def show(invocation: Invocation, selection: ClusterSelection, options: HistoryOptions) -> None:
    """Print one line for each change and incident, the newest last."""
    async with invocation.light_session() as session:
        await show_each(session, selection, options.form, partial(_read_history, most=options.most), _print_history)


async def _read_history(session: LightSession, name: str, most: int) -> History:
    items = in_order(await _entries(session, name), await read_incidents(session, name))[-most:]
    entries = tuple(item for item in items if isinstance(item, Entry))
    return History(session.namespace, name, entries, tuple(item for item in items if isinstance(item, Incident)))


def _print_history(history: History) -> None:
    if items := in_order(history.entries, history.incidents):
        output.table(["WHEN", "WHAT", "IMPACT", "TOOK", "WHY"], [_row(item) for item in items])
    else:
        output.say("no changes recorded")


async def explain(invocation: Invocation, selection: ClusterSelection, at: str, form: Format) -> None:
    """Explain the changes around a time, or the latest changes and everything that is held back."""
    timestamp = read_time(at) if at else None
    read, render = partial(_read_reasons, timestamp=timestamp), partial(_print_reasons, timestamp=timestamp)
    async with invocation.session() as session:
        await show_each(session, selection, form, read, render)


async def _read_reasons(session: Session, name: str, timestamp: datetime | None) -> Reasons:
    entries = await _entries(session, name)
    chosen = around(entries, timestamp) if timestamp else entries[-LAST:]
    incidents = _near(await read_incidents(session, name), timestamp)
    held_back = [] if timestamp else await _held_back(session, name)
    return Reasons(session.namespace, name, chosen, tuple(incidents), tuple(held_back))


def _print_reasons(reasons: Reasons, timestamp: datetime | None) -> None:
    name, chosen, incidents, held_back = reasons.name, reasons.entries, reasons.incidents, reasons.held_back
    for item in in_order(chosen, incidents):
        if isinstance(item, Entry):
            _tell(item, "" if timestamp else name)
        else:
            _tell_incident(item, name)
    if not chosen:
        output.say("no changes recorded" + (" around that time" if timestamp else ""))
    for sentence in held_back:
        output.say(sentence, style="yellow")
    if not timestamp and not held_back:
        output.say("nothing is held back")


def around(entries: Sequence[Entry], timestamp: datetime) -> tuple[Entry, ...]:
    """The entries in progress at that time, or else the nearest entry before and after it."""
    during = tuple(
        entry for entry in entries if entry.began <= timestamp and (not entry.ended or entry.ended >= timestamp)
    )
    before = [entry for entry in entries if entry.began <= timestamp][-1:]
    after = [entry for entry in entries if entry.began > timestamp][:1]
    return during or (*before, *after)


async def _entries(session: ReadingSession, name: str) -> tuple[Entry, ...]:
    await find(session, name)
    return await read_history(session.kube, Key(session.namespace, name))


def _near(incidents: list[Incident], timestamp: datetime | None) -> list[Incident]:
    """Return the incidents near that time, or else the latest ones."""
    if timestamp is None:
        return incidents[-LAST:]
    return [one for one in incidents if one.began - NEARBY <= timestamp.timestamp() <= one.until + NEARBY]


def _row(item: Entry | Incident) -> list[str | None]:
    if isinstance(item, Entry):
        title, reason = output.one_line(sentences.title(item)), output.one_line(sentences.reason(item))
        return [_format_time(item.began), title, sentences.impact(item) or None, _took(item), reason]
    took = "in progress" if item.ongoing else whole_duration(item.until - item.began) if item.sessions else None
    began = _format_time(datetime.fromtimestamp(item.began, UTC))
    return [began, f"incident on {item.member}", None, took, output.one_line(item.title)]


def _tell_incident(incident: Incident, name: str) -> None:
    began = datetime.fromtimestamp(incident.began, UTC)
    subject = f"{incident.member} was slow" if incident.sessions else incident.member
    output.verbatim(f"{_format_time(began)}  {subject}: {incident.title}", style="bold red")
    lasted = "still in progress" if incident.ongoing else f"it lasted {duration(incident.until - incident.began)}"
    at = f"{datetime.fromtimestamp(incident.middle, UTC).astimezone():%Y-%m-%dT%H:%M:%S}"
    if incident.sessions:
        output.say(f"    it delayed up to {counted(incident.sessions, 'session')}; {lasted}")
    output.say(f"    for the evidence, run pgherd slow {name} --at {at}")
    output.say()


async def _held_back(session: Session, name: str) -> list[str]:
    """Plan now, and describe each change that is rejected, blocked or waiting."""
    from pgherd.client.views.preview import preview_cluster

    result = await preview_cluster(session, name, "")
    plan, observed = result.planned.plan, result.planned.observed
    manifest = observed.manifest
    if isinstance(manifest, ManifestError):
        return [f"manifest rejected: {fault}" for fault in manifest.faults]
    faults = dict.fromkeys(str(fault) for error in plan.faults for fault in error.faults)
    return [
        *observed.refusals.quotes.values(),
        *(pooler.problem for pooler in observed.poolers if pooler.is_refused and pooler.problem and not pooler.rolling),
        *(f"not applied: {fault}" for fault in faults),
        *(f"{blocked.what} is held back: {blocked.because}" for blocked in plan.blocked),
        *dict.fromkeys(f"waiting: {step.reason}" for step in plan.steps if isinstance(step, Wait)),
        *(f"not seen: {sentence}" for sentence in (*result.blind, observed.refusals.unread) if sentence),
    ]


def _tell(entry: Entry, name: str) -> None:
    """Print one entry. With the cluster's ``name``, a long entry only counts its steps without client impact."""
    reasons = tuple(sentences.reasons(entry)) or (sentences.reason(entry),)
    output.verbatim(f"{_format_time(entry.began)}  {sentences.title(entry)}", style="bold")
    for line in reasons:
        output.say(f"    {line}")
    quiet = [step for step in entry.steps if not step.noticeable] if name and len(entry.steps) > MANY else []
    for step in entry.steps:
        if step in quiet:
            continue
        output.say(f"    {step.began.astimezone():%H:%M:%S}  {sentences.line(step)}")
        if step.why not in reasons:
            output.say(f"              because {step.why}")
    if quiet:
        when = f"{entry.began.astimezone():%Y-%m-%dT%H:%M:%S}"
        output.say(
            f"    {quantity(len(quiet), 'step')} without client impact; pgherd why {name} --at {when} lists them"
        )
    for line in sentences.outcome(entry):
        output.say(f"    {line}")
    output.say()


def _format_time(timestamp: datetime) -> str:
    return f"{timestamp.astimezone():%Y-%m-%d %H:%M:%S}"


def _took(entry: Entry) -> str | None:
    if state := sentences.state(entry):
        return state
    is_timed = entry.created or any(step.noticeable for step in entry.steps)
    return whole_duration((entry.ended - entry.began).total_seconds()) if entry.ended and is_timed else None
