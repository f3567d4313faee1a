"""Decides when slowness is an incident, and when the incident is over."""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import replace

from pgdiagnosis.causes import Cause, Kind
from pgdiagnosis.frames import Frame

HELD_UP = 2.0
"""An incident needs more than this many sessions beyond the usual, unless clients stand still."""
STANDSTILL = frozenset({Kind.IDLE_TRANSACTION, Kind.QUEUED_DDL, Kind.LONG_TRANSACTION, Kind.NO_CONNECTIONS})
"""One session is enough for these causes, because a small application may have no more."""
BEGINS_AFTER, ENDS_AFTER = 15.0, 30.0
"""Seconds of slowness, and seconds without it."""


class Incident(Struct, frozen=True, omit_defaults=True):
    """A slow period from ``began`` to ``until``, with its main cause and the highest number of held-up sessions."""

    began: float
    until: float
    cause: str
    title: str
    sessions: float
    ongoing: bool = False
    member: str = ""

    @property
    def middle(self) -> float:
        """A time at which the incident was in full progress."""
        return (self.began + self.until) / 2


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
    incident = incident or Incident(frame.start, frame.end, first.cause, first.title, sessions)
    # A brief aftermath must not rename the incident.
    if not incident.ongoing or sessions >= incident.sessions / 2:
        incident = replace(incident, cause=first.cause, title=first.title)
    ongoing = frame.end - incident.began >= BEGINS_AFTER
    return replace(incident, until=frame.end, sessions=max(sessions, incident.sessions), ongoing=ongoing)


def _held_up(causes: tuple[Cause, ...]) -> float:
    return sum(cause.sessions for cause in causes if not cause.follows)
