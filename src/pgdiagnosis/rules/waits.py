"""Sessions that wait inside PostgreSQL, or for their clients. The wait event names the cause."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from pgdiagnosis.causes import Cause, Fix, Kind
from pgdiagnosis.frames import Frame, Work
from pgdiagnosis.rules.comparison import MUCH, Comparison
from pgdiagnosis.units import average

LEAST = 1.5
"""Sessions beyond the usual. A single one that streams or sleeps holds up no other."""


class Meaning(NamedTuple):
    """``events`` matches the names of all versions. ``title`` has a place for the client."""

    events: str
    kind: Kind
    title: str
    advice: str


MEANINGS = (
    Meaning(
        "Client:ClientWrite",
        Kind.SLOW_CLIENT,
        "{} is slow to receive its results",
        "fetch fewer rows or columns, and check the application's CPU and network",
    ),
    Meaning(
        "Client:ClientRead",
        Kind.SLOW_CLIENT,
        "{} is slow to send the rest of its statements",
        "check the application's CPU and network",
    ),
    Meaning(
        "Timeout:PgSleep", Kind.SLOW_FUNCTION, "a statement of {} sleeps", "wait in the application instead of pg_sleep"
    ),
    Meaning(
        "Extension:.*",
        Kind.SLOW_FUNCTION,
        "a statement of {} waits in an extension",
        "check the server that it asks, as through postgres_fdw or dblink",
    ),
    Meaning(
        "LWLock:subtrans.*",
        Kind.INTERNAL_CONTENTION,
        "too many subtransactions slow all sessions down",
        "keep each transaction below 64 savepoints and EXCEPTION blocks, and end long transactions",
    ),
    Meaning(
        "LWLock:multixact.*",
        Kind.INTERNAL_CONTENTION,
        "many transactions share locks on the same rows",
        "use fewer FOR SHARE locks and savepoints, and avoid foreign keys to a few hot rows",
    ),
    Meaning(
        "LWLock:lock_?manager",
        Kind.INTERNAL_CONTENTION,
        "statements of {} lock too many partitions and indexes",
        "add a condition on the partition key, use prepared statements, and drop unused indexes",
    ),
    Meaning(
        "(LWLock:buffer_?content|Buffer:.*)",
        Kind.INTERNAL_CONTENTION,
        "sessions of {} compete for the same pages",
        "use fewer connections for these writes, or spread them over more rows",
    ),
)


def causes(seen: Comparison) -> Iterator[Cause]:
    for meaning in MEANINGS if seen.has_baseline else ():
        now, usually = (_waiting(frame, meaning) for frame in (seen.now, seen.usual))
        if now - usually >= LEAST and now >= MUCH * usually:
            work = max(seen.now.statements.values(), key=lambda work: _samples(work, meaning))
            event = max(_events(work, meaning), key=work.events.__getitem__)
            sentence = f"Sessions that wait for {event}: {average(now)} on average, usually {average(usually)}."
            title, fixes = meaning.title.format(work.client), (Fix("", meaning.advice),)
            yield Cause(meaning.kind, title, sentence, now - usually, work.text, fixes=fixes)


def _events(work: Work, meaning: Meaning) -> list[str]:
    return [event for event in work.events if re.fullmatch(meaning.events, event, re.IGNORECASE)]


def _samples(work: Work, meaning: Meaning) -> float:
    return sum(work.events[event] for event in _events(work, meaning))


def _waiting(frame: Frame, meaning: Meaning) -> float:
    return frame.sessions(sum(_samples(work, meaning) for work in frame.statements.values()))
