"""Detects unplanned leader changes.

Patroni appends a row to its history for each new timeline. The row has the
previous timeline, its last position and a reason. Newer versions add the time and the new leader. Changes that a
recorded step caused are not recorded again.

Invariant: every timeline after that of the first primary is either explained by a step or recorded. Earlier timelines
belong to the data that the cluster was created from.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

import msgspec

from pgherd.facts.objects.differences import Difference
from pgherd.facts.observed import Observed
from pgherd.facts.patroni_state import PatroniState, TimelineChange, read_changes
from pgherd.history.ledger import FORCED, REQUESTED, Cause, Entry, Ledger, Origin

NO_CHANGE = "[]"
_RESTART = "RestartMember"
"""The step that pauses writes, but keeps the leader and its timeline."""
_NEW_ROLE = "ChangeClusterRole"
"""The step that promotes or demotes a cluster. A standby cluster follows the timelines of its source."""
_WITH_OTHER_PAST = (_NEW_ROLE, "NameData", "TakeOver")
"""The steps after which the history has timelines that began earlier. A rollback brings back its data's."""
TOLERANCE = timedelta(seconds=60)
"""Clocks differ, and Patroni writes its line some seconds after the promotion."""


@dataclass(frozen=True)
class Leadership:
    """One observation of who leads.

    ``timelines`` is Patroni's history (:func:`timelines`). ``primary`` and its ``timeline`` are set if the leader
    answers as a primary. ``hands_over`` is the member that Patroni is asked to switch over from, and
    ``failover_to`` the one that it is asked to promote by a failover.
    """

    timelines: str
    primary: str = ""
    timeline: int = 0
    hands_over: str = ""
    failover_to: str = ""


def timelines(state: PatroniState) -> str:
    """Return Patroni's timeline history as JSON; empty before bootstrap.

    Patroni writes no history while the cluster is on its first timeline.
    """
    return state.timelines or (NO_CHANGE if state.is_initialized else "")


def leadership_of(observed: Observed, now: datetime) -> Leadership:
    """Read Patroni's state and the leader's answer. That answer is ignored while an operation replaces the data."""
    request, history = observed.known_state.switchover, timelines(observed.known_state)
    hands_over = request.leader if request is not None and (request.scheduled or now) <= now else ""
    failover_to = observed.known_state.failover_to
    status = observed.leader.status if observed.leader is not None else None
    replaces_data = any(
        not operation.is_finished and operation.status.steps and operation.kind.replaces_data
        for operation in observed.operations or ()
    )
    if replaces_data or status is None or status.role != "primary" or not isinstance(status.timeline, int):
        return Leadership(history, hands_over=hands_over, failover_to=failover_to)
    return Leadership(history, status.name, status.timeline, hands_over, failover_to)


def note_leadership(ledger: Ledger, seen: Leadership, now: datetime) -> Ledger:
    """Record the failovers, and what is needed to describe the next one."""
    if not seen.timelines:
        return ledger
    if not ledger.timeline:
        return msgspec.structs.replace(ledger, timeline=seen.timeline, leader=seen.primary)
    changes = read_changes(seen.timelines)
    if seen.timeline != ledger.timeline:
        ledger = note_failovers(ledger, changes, now)
    # A primary on a higher timeline has just been promoted. Its row in Patroni's history follows.
    is_new_data = not changes and seen.timeline < ledger.timeline
    if seen.primary and (is_new_data or seen.timeline == ledger.timeline or not ledger.leader):
        timeline = seen.timeline if is_new_data else ledger.timeline
        ledger = msgspec.structs.replace(ledger, timeline=timeline, leader=seen.primary)
    if (seen.hands_over and seen.hands_over == ledger.leader) or seen.failover_to not in ("", ledger.leader):
        ledger = msgspec.structs.replace(ledger, requested=now, failover_to=seen.failover_to)
    return ledger


def new_failovers(before: Ledger, after: Ledger) -> tuple[Cause, ...]:
    """Return the leader changes that only ``after`` has."""
    known = {(cause.note, cause.at) for cause in _failovers(before)}
    return tuple(cause for cause in _failovers(after) if (cause.note, cause.at) not in known)


def _failovers(ledger: Ledger) -> Iterator[Cause]:
    return (cause for entry in ledger.entries for cause in entry.causes if cause.origin is Origin.FAILOVER)


def note_failovers(ledger: Ledger, changes: Sequence[TimelineChange], now: datetime) -> Ledger:
    """Record each new timeline that no step explains, as a new entry or as a cause of the open entry."""
    newest = max((change.timeline for change in changes), default=1)
    leaders = {change.timeline: change.leader for change in changes}
    if changes and newest < ledger.timeline:
        # An upgrade, restore or rollback replaced the data, so the next failover has a lower timeline number.
        return msgspec.structs.replace(ledger, timeline=newest, leader=leaders[newest])
    if newest <= ledger.timeline:
        return ledger
    previous = ledger.leader
    explained = dict(_explained(ledger, changes, now))
    for change in changes:
        if change.timeline <= ledger.timeline:
            continue
        # Patroni dates a timeline only if a member has started it, and forgets that date while other data serves.
        is_inherited = change.at is None and any(
            later.at and explained.get(later.timeline) in _WITH_OTHER_PAST
            for later in changes
            if later.timeline > change.timeline
        )
        if change.timeline not in explained and not is_inherited:
            ledger = _add(ledger, change, previous or leaders.get(change.timeline - 1, ""), now)
        previous = change.leader
        ledger = msgspec.structs.replace(ledger, requested=None, failover_to="")
    return msgspec.structs.replace(ledger, timeline=newest, leader=leaders.get(newest, ""))


def _explained(ledger: Ledger, changes: Sequence[TimelineChange], now: datetime) -> Iterator[tuple[int, str]]:
    """Yield the timeline that each leader-changing step started, which is the one closest in time, and the step's kind.

    A step explains only one timeline, so a failover shortly after a switchover is still recorded.
    """
    # A new timeline without a date counts as started now, unless a later one has a date.
    last_known = max([ledger.timeline, *(change.timeline for change in changes if change.at)])
    dated = {change.timeline: change.at or now for change in changes if change.at or change.timeline > last_known}
    for entry in ledger.entries:
        for step in entry.steps:
            starts_timeline = step.moves_leader and step.kind != _RESTART
            if not starts_timeline and step.kind != _NEW_ROLE:
                continue
            end = entry.ended or now if step.seconds is None else step.began + timedelta(seconds=step.seconds)
            away = {timeline: max(step.began - at, at - end, timedelta()) for timeline, at in dated.items()}
            nearest = min(away, key=lambda timeline: away[timeline], default=0)
            if nearest and away[nearest] <= TOLERANCE:
                yield nearest, step.kind


def _add(ledger: Ledger, change: TimelineChange, previous: str, now: datetime) -> Ledger:
    lost = f" from {previous}" if previous not in ("", change.leader) else ""
    note = f"{change.leader or 'a member'} took over{lost} (timeline {change.timeline})"
    if previous and previous == change.leader:
        note = f"{previous} stopped and became the leader again (timeline {change.timeline})"
    leaders = (Difference("leader", previous, change.leader),) if previous and change.leader else ()
    cause = Cause(Origin.FAILOVER, leaders, by=_requester(ledger, change, now), at=change.at, note=note)
    if (entry := ledger.open) is not None:
        entry = msgspec.structs.replace(entry, causes=(*entry.causes, cause))
        return msgspec.structs.replace(ledger, entries=(*ledger.entries[:-1], entry))
    at = change.at or now
    entry = Entry(number=ledger.number, began=at, causes=(cause,), ended=at)
    return msgspec.structs.replace(ledger, entries=(*ledger.entries, entry), number=ledger.number + 1)


def _requester(ledger: Ledger, change: TimelineChange, now: datetime) -> str:
    """Return ``Cause.by`` of the change; empty if Patroni has made it by itself."""
    if ledger.requested is None or abs((change.at or now) - ledger.requested) > TOLERANCE:
        return ""
    if not ledger.failover_to:
        return REQUESTED
    return FORCED if ledger.failover_to == change.leader else ""
