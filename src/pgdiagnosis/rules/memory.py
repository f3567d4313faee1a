"""Sessions that were ended because the container ran out of memory."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from pgdiagnosis.causes import Cause, Change, Fix, Kind, set_field
from pgdiagnosis.frames import State
from pgdiagnosis.rules.comparison import Comparison
from pgdiagnosis.sessions import Session
from pgdiagnosis.units import size
from pgjobs.values import UnixTime

LABEL = "out of memory"
REPORTED_FOR = 180
"""Seconds for which the event remains a cause, so that the status and alerts notice it."""
CROWDED_OUT = "no memory left"
"""Label of a kill for which the sessions are not to blame."""
MATCHES_FOR = 60
"""Seconds for which a record of the memory's use explains a kill."""
LEAST_LIMIT = 256 * 2**20
"""Smallest memory limit that holds the helpers, a base backup, the default ``shared_buffers`` and 20 sessions."""


class MemoryUse(Struct, frozen=True):
    """Bytes of a nearly full container at the time ``at``. ``helpers`` are Patroni and pgherd's own programs."""

    at: UnixTime
    helpers: int
    sessions: int
    shared: int

    @property
    def blames_sessions(self) -> bool:
        return self.sessions > self.helpers

    @property
    def evidence(self) -> str:
        return (
            f"shortly before, Patroni and pgherd's helpers used {size(self.helpers)}, "
            f"sessions {size(self.sessions)}, and shared memory {size(self.shared)}"
        )


def use_before(records: Sequence[MemoryUse], at: float) -> MemoryUse | None:
    """Return the record that describes the memory at a kill. Kubernetes rounds that time down to the second."""
    return next((use for use in reversed(records) if -1 <= at - use.at <= MATCHES_FOR), None)


def backup_killed(at: float, used: int) -> Change:
    """Record that pgherd ended a base backup before the kernel would have ended the sessions."""
    return Change(at, "backup killed", f"The base backup was killed to free {size(used)} of memory")


def terminated(at: float, session: Session, used: int) -> Change:
    """Record that pgherd ended one session before the kernel would have ended all."""
    return Change(at, LABEL, f"Session {session.pid} was terminated because it used {size(used)}", session.client)


def killed(at: float, session: Session, use: MemoryUse | None = None) -> Change:
    """Record that the kernel killed a process."""
    sentence = f"The kernel killed process {session.pid}, so PostgreSQL restarted"
    if use and not use.blames_sessions:
        return Change(at, CROWDED_OUT, f"{sentence}; {use.evidence}")
    return Change(at, LABEL, sentence, session.client)


def cause(seen: Comparison) -> Cause | None:
    """Report the latest event, if it is recent."""
    event = next((change for change in reversed(seen.changes) if change.label in (LABEL, CROWDED_OUT)), None)
    if event is None or seen.now.end - event.at > REPORTED_FOR:
        return None
    if event.label == CROWDED_OUT:
        return _of_limit("the memory limit is too small", f"{event.what}.", seen.now.state, ())
    return _of_sessions(f"a statement of {event.by} exceeded the memory limit", f"{event.what}.", seen.now.state, ())


def explained(title: str, sentence: str, state: State, use: MemoryUse | None = None) -> Cause:
    """Explain the kill of a whole container. ``use`` is None for older pods, and if memory filled too quickly."""
    is_small = 0 < state.memory_limit < LEAST_LIMIT
    blames_sessions = use.blames_sessions if use else not is_small
    return (_of_sessions if blames_sessions else _of_limit)(title, sentence, state, (use.evidence,) if use else ())


def _of_sessions(title: str, sentence: str, state: State, evidence: tuple[str, ...]) -> Cause:
    """Without a limit, the node has run out of memory."""
    smaller = Fix("", "lower work_mem; each sort and hash may use that much")
    settings = (f"{_limit(state)}, and work_mem is {size(state.work_mem)}",) if state.work_mem else ()
    return Cause(
        Kind.OUT_OF_MEMORY,
        title,
        sentence,
        1.0,
        evidence=(*settings, *evidence),
        fixes=(smaller, _larger(state)) if state.memory_limit else (smaller,),
        objects=("work_mem", "limits.memory"),
    )


def _of_limit(title: str, sentence: str, state: State, evidence: tuple[str, ...]) -> Cause:
    least = f"; a pod needs at least {size(LEAST_LIMIT)}" if state.memory_limit < LEAST_LIMIT else ""
    return Cause(
        Kind.OUT_OF_MEMORY,
        title,
        sentence,
        1.0,
        evidence=(f"{_limit(state)}{least}", *evidence),
        fixes=(_larger(state) if state.memory_limit else Fix("", "raise spec.resources.limits.memory"),),
        objects=("limits.memory",),
    )


def _limit(state: State) -> str:
    return f"the limit is {size(state.memory_limit)}" if state.memory_limit else "no memory limit is known"


def _larger(state: State) -> Fix:
    doubled = max(2 * state.memory_limit, LEAST_LIMIT)
    return set_field(f"resources.limits.memory={doubled >> 20}Mi", "may need a restart")
