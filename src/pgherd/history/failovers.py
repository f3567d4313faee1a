"""Detects unplanned leader changes.

Patroni appends a row to the ``history`` annotation of its configuration object for each new timeline. The row has the
previous timeline, its last position and a reason. Newer versions add the time and the new leader. Changes that a
recorded step caused are not recorded again.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import msgspec

from pgherd.facts.differences import Difference
from pgherd.history.ledger import Cause, Entry, Ledger, Origin

_TIMELINES = "history"
_INITIALIZED = "initialize"
NO_CHANGE = "[]"
TOLERANCE = timedelta(seconds=60)
"""Clocks differ, and Patroni writes its line some seconds after the promotion."""


@dataclass(frozen=True)
class TimelineChange:
    """The start of a new ``timeline``.

    Old Patroni versions do not record ``at`` and ``leader``. Both are also missing for timelines that a clone inherited
    from its source.
    """

    timeline: int
    at: datetime | None = None
    leader: str = ""


def timelines(annotations: Mapping[str, str]) -> str:
    """Return Patroni's timeline history as JSON; empty before bootstrap.

    Patroni writes no history while the cluster is on its first timeline.
    """
    return annotations.get(_TIMELINES) or (NO_CHANGE if annotations.get(_INITIALIZED) else "")


def read_changes(text: str) -> tuple[TimelineChange, ...]:
    """Parse the timeline history, oldest first. Invalid text gives no changes."""
    try:
        return tuple(_read(*row) for row in json.loads(text))
    except (ValueError, TypeError):
        return ()


def _read(timeline: int, _position: int, _reason: str, at: str = "", leader: str = "") -> TimelineChange:
    timestamp = datetime.fromisoformat(at) if at else None
    return TimelineChange(timeline + 1, timestamp and timestamp.astimezone(UTC), leader)


def note_failovers(ledger: Ledger, changes: Sequence[TimelineChange], now: datetime) -> Ledger:
    """Record each new timeline that no step explains, as a new entry or as a cause of the open entry.

    The first observation of a cluster only stores its timeline.
    """
    newest = max((change.timeline for change in changes), default=1)
    if changes and newest < ledger.timeline:
        # An upgrade, restore or rollback replaced the data, so the next failover has a lower timeline number.
        return msgspec.structs.replace(ledger, timeline=newest)
    if newest <= ledger.timeline:
        return ledger
    if ledger.timeline:
        leaders = {change.timeline: change.leader for change in changes}
        explained = set(_explained(ledger, changes, now))
        for change in changes:
            if change.timeline in explained or _is_of_creation(ledger, change.at or now):
                continue
            if change.timeline > ledger.timeline:
                ledger = _add(ledger, change, leaders.get(change.timeline - 1, ""), now)
    return msgspec.structs.replace(ledger, timeline=newest)


def _explained(ledger: Ledger, changes: Sequence[TimelineChange], now: datetime) -> Iterator[int]:
    """Yield the timeline that each leader-changing step started, which is the one closest in time.

    A step explains only one timeline, so a failover shortly after a switchover is still recorded.
    """
    dated = {change.timeline: change.at or now for change in changes if change.at or change.timeline > ledger.timeline}
    for entry in ledger.entries:
        for step in entry.steps if not entry.created else ():
            if not step.moves_leader:
                continue
            end = entry.ended or now if step.seconds is None else step.began + timedelta(seconds=step.seconds)
            away = {timeline: max(step.began - at, at - end, timedelta()) for timeline, at in dated.items()}
            nearest = min(away, key=lambda timeline: away[timeline], default=0)
            if nearest and away[nearest] <= TOLERANCE:
                yield nearest


def _is_of_creation(ledger: Ledger, at: datetime) -> bool:
    """True if ``at`` is during the creation of the cluster. A clone starts a timeline before it gets its roles."""
    begun = (max((step.began for step in one.steps), default=one.began) for one in ledger.entries if one.created)
    return any(at <= last for last in begun)


def _add(ledger: Ledger, change: TimelineChange, previous: str, now: datetime) -> Ledger:
    lost = f" from {previous}" if previous not in ("", change.leader) else ""
    note = f"{change.leader or 'a member'} took over{lost} (timeline {change.timeline})"
    if previous and previous == change.leader:
        note = f"{previous} stopped and became the leader again (timeline {change.timeline})"
    leaders = (Difference("leader", previous, change.leader),) if previous and change.leader else ()
    cause = Cause(Origin.FAILOVER, leaders, at=change.at, note=note)
    if (entry := ledger.open) is not None:
        entry = msgspec.structs.replace(entry, causes=(*entry.causes, cause))
        return msgspec.structs.replace(ledger, entries=(*ledger.entries[:-1], entry))
    at = change.at or now
    entry = Entry(number=ledger.number, began=at, causes=(cause,), ended=at)
    return msgspec.structs.replace(ledger, entries=(*ledger.entries, entry), number=ledger.number + 1)
