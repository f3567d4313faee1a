"""Decides when slowness is an incident, and when the incident is over."""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import replace

from pgdiagnosis.causes import Cause, Kind
from pgdiagnosis.frames import Frame
from pgjobs.values import UnixTime

HELD_UP = 2.0
"""An incident needs more than this many sessions beyond the usual, unless clients stand still."""
STANDSTILL = frozenset({Kind.IDLE_TRANSACTION, Kind.QUEUED_DDL, Kind.LONG_TRANSACTION, Kind.NO_CONNECTIONS})
"""One session is enough for these causes, because a small application may have no more."""
_VAGUE = {Kind.SLOW_STATEMENT, Kind.LARGE_SCAN, Kind.SLOW_FUNCTION, Kind.BUSY_NODE, Kind.LOCK_CONTENTION}
"""Causes that further evidence may replace with a more exact one."""
BEGINS_AFTER, ENDS_AFTER = 15.0, 30.0
"""Seconds of slowness, and seconds without it."""


class Incident(Struct, frozen=True, omit_defaults=True):
    """A slow period from ``began`` to ``until``, with its main cause and the highest number of held-up sessions."""

    began: UnixTime
    until: UnixTime
    cause: str
    title: str
    sessions: float
    ongoing: bool = False
    member: str = ""
    named: UnixTime = 0
    """The time of the frame that gave the title."""

    @property
    def middle(self) -> float:
        """A time at which the diagnosis shows this cause."""
        return self.named or (self.began + self.until) / 2


def is_slow(frame: Frame) -> bool:
    """True if the frame's causes are bad enough for an incident."""
    return _held_up(frame.causes) > HELD_UP or any(
        cause.cause == Kind.OUT_OF_MEMORY or (cause.cause in STANDSTILL and cause.sessions >= 0.9)
        for cause in frame.causes
    )


def advance(incident: Incident | None, frame: Frame) -> Incident | None:
    """Return the state after one more frame. An incident that is not ``ongoing`` has not lasted long enough yet."""
    if not is_slow(frame):
        return incident if incident and incident.ongoing and frame.end - incident.until < ENDS_AFTER else None
    first, sessions = frame.causes[0], _held_up(frame.causes)
    was_ongoing = incident is not None and incident.ongoing
    if incident is None or _is_another(incident, frame):
        incident = Incident(frame.start, frame.end, first.cause, first.title, sessions)
    # A brief aftermath must not rename the incident, or remove the culprit from its title.
    if not incident.ongoing or (sessions >= incident.sessions / 2 and not _says_less(incident, first)):
        incident = replace(incident, cause=first.cause, title=first.title, named=frame.end - frame.seconds / 2)
    ongoing = frame.end - incident.began >= BEGINS_AFTER or was_ongoing
    return replace(incident, until=frame.end, sessions=max(sessions, incident.sessions), ongoing=ongoing)


def _is_another(incident: Incident, frame: Frame) -> bool:
    """True if the incident's cause is gone, and a different one holds sessions up."""
    kinds = {incident.cause, frame.causes[0].cause}
    is_gone = incident.ongoing and all(cause.title != incident.title for cause in frame.causes)
    has_paused = frame.start > incident.until + 1
    is_sure = len(kinds) > 1 and not kinds & _VAGUE and _held_up(frame.causes) >= incident.sessions / 2
    # However slight the new cause is, the title must not outlast the time after which an incident would have ended.
    is_outdated = frame.end - incident.middle > ENDS_AFTER and not _says_less(incident, frame.causes[0])
    return is_gone and (has_paused or is_sure or is_outdated)


def _says_less(incident: Incident, cause: Cause) -> bool:
    """True if the cause is the incident's, but no longer names the culprit."""
    return incident.title.startswith(f"{cause.title};")


def _held_up(causes: tuple[Cause, ...]) -> float:
    return sum(cause.sessions for cause in causes if not cause.follows)
