"""``pgherd history`` and ``pgherd why``: what was done to a cluster, what for, and what does not happen."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

import msgspec

from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.client.recovery.timestamps import read_time
from pgherd.client.session import ReadingSession
from pgherd.client.views.overview import find
from pgherd.errors import ManifestError
from pgherd.facts.key import Key
from pgherd.history import sentences
from pgherd.history.ledger import Entry
from pgherd.observe.history import read_history
from pgherd.plan.steps import Wait

LAST = 3
"""Entries that ``why`` tells when no time is named."""
MANY = 12
"""Steps of one entry; more are told only to those who ask for its time."""


@dataclass(frozen=True)
class HistoryOptions:
    """``most`` entries, the newest ones; 0 is all."""

    most: int = 20
    form: Format = Format.TABLE


async def show(invocation: Invocation, name: str, options: HistoryOptions) -> None:
    """Print one line for each change, the newest last."""
    async with invocation.reading() as session:
        entries = await _entries(session, name)
    entries = entries[-options.most :] if options.most else entries
    if options.form.for_programs:
        output.data(msgspec.to_builtins(entries), options.form)
        return
    if not entries:
        output.say("nothing was done since a history is kept")
        return
    rows = [
        [_moment(entry.began), sentences.reason(entry), sentences.summary(entry), _took(entry), _paused(entry)]
        for entry in entries
    ]
    output.table(["WHEN", "WHY", "WHAT", "TOOK", "NO WRITES FOR"], rows)


async def explain(invocation: Invocation, name: str, at: str, form: Format) -> None:
    """Tell the last changes from cause to effect, or those around a time; without one also what is held back now."""
    moment = read_time(at) if at else None
    async with invocation.reading() as session:
        entries = await _entries(session, name)
    chosen = around(entries, moment) if moment else entries[-LAST:]
    held_back = [] if moment else await _held_back(invocation, name)
    if form.for_programs:
        output.data({"entries": msgspec.to_builtins(chosen), "heldBack": held_back}, form)
        return
    for entry in chosen:
        _tell(entry, "" if moment else name)
    if not chosen:
        output.say("no change is on record" + (" around that time" if moment else ""))
    for sentence in held_back:
        output.say(sentence, style="yellow")
    if not moment and not held_back:
        output.say("nothing is held back")


def around(entries: Sequence[Entry], moment: datetime) -> tuple[Entry, ...]:
    """What went on at that moment; if nothing did, the last change before it and the first after it."""
    during = tuple(entry for entry in entries if entry.began <= moment and (not entry.ended or entry.ended >= moment))
    before = [entry for entry in entries if entry.began <= moment][-1:]
    after = [entry for entry in entries if entry.began > moment][:1]
    return during or (*before, *after)


async def _entries(session: ReadingSession, name: str) -> tuple[Entry, ...]:
    await find(session, name)
    return await read_history(session.kube, Key(session.namespace, name))


async def _held_back(invocation: Invocation, name: str) -> list[str]:
    """What is wanted and does not happen, by a plan made now, and what is awaited."""
    from pgherd.client.views.preview import look_ahead

    async with invocation.session() as session:
        look = await look_ahead(session, name, "")
    plan, manifest = look.planned.plan, look.planned.observed.manifest
    if isinstance(manifest, ManifestError):
        return [f"nothing of the manifest is carried out: {fault}" for fault in manifest.faults]
    faults = dict.fromkeys(str(fault) for error in plan.faults for fault in error.faults)
    return [
        *(f"not carried out: {fault}" for fault in faults),
        *(f"{blocked.what} does not happen now: {blocked.because}" for blocked in plan.blocked),
        *dict.fromkeys(f"waits: {step.reason}" for step in plan.steps if isinstance(step, Wait)),
        *(f"not seen: {sentence}" for sentence in look.blind),
    ]


def _tell(entry: Entry, name: str) -> None:
    """``name``: of the cluster, where many steps that nobody noticed are only counted."""
    reasons = tuple(sentences.reasons(entry)) or (sentences.reason(entry),)
    output.say(f"{_moment(entry.began)}  {reasons[0]}", style="bold")
    for line in reasons[1:]:
        output.say(f"    {line}")
    counted = [step for step in entry.steps if not step.noticeable] if name and len(entry.steps) > MANY else []
    for step in entry.steps:
        if step in counted:
            continue
        output.say(f"    {step.began.astimezone():%H:%M:%S}  {sentences.line(step)}")
        if step.why not in reasons:
            output.say(f"              because {step.why}")
    if counted:
        when = f"{entry.began.astimezone():%Y-%m-%dT%H:%M:%S}"
        output.say(f"    {len(counted)} steps that nobody noticed; pgherd why {name} --at {when} lists them")
    for line in sentences.outcome(entry):
        output.say(f"    {line}")
    output.say()


def _moment(moment: datetime) -> str:
    return f"{moment.astimezone():%Y-%m-%d %H:%M:%S}"


def _took(entry: Entry) -> str | None:
    if entry.ended is None:
        return "goes on"
    noticed = any(step.noticeable for step in entry.steps)
    return f"{(entry.ended - entry.began).total_seconds():.0f} s" if noticed else None


def _paused(entry: Entry) -> str | None:
    if not entry.noticed:
        return None
    return "not measured" if entry.paused is None else f"{entry.paused:g} s"
