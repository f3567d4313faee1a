"""Sessions that were ended because the container ran out of memory."""

from __future__ import annotations

from pgdiagnosis.causes import Cause, Change, Fix, Kind, set_field
from pgdiagnosis.frames import State
from pgdiagnosis.rules.comparison import Comparison
from pgdiagnosis.sessions import Session
from pgdiagnosis.units import size

LABEL = "out of memory"
REPORTED_FOR = 180
"""Seconds for which the event remains a cause, so that the status and alerts notice it."""


def terminated(at: float, session: Session, used: int) -> Change:
    """Record that pgherd ended one session before the kernel would have ended all."""
    return Change(at, LABEL, f"Session {session.pid} was terminated because it used {size(used)}", session.client)


def killed(at: float, session: Session) -> Change:
    """Record that the kernel killed a process."""
    return Change(at, LABEL, f"The kernel killed process {session.pid}, so PostgreSQL restarted", session.client)


def cause(seen: Comparison) -> Cause | None:
    """Report the latest event, if it is recent."""
    event = next((change for change in reversed(seen.changes) if change.label == LABEL), None)
    if event is None or seen.now.end - event.at > REPORTED_FOR:
        return None
    return explained(f"a statement of {event.by} exceeded the memory limit", f"{event.what}.", seen.now.state)


def explained(title: str, sentence: str, state: State) -> Cause:
    """Add the evidence and the fixes. Without a limit, the node has run out of memory."""
    limit = f"the limit is {size(state.memory_limit)}" if state.memory_limit else "no memory limit is known"
    larger = set_field(f"resources.limits.memory={2 * state.memory_limit >> 20}Mi", "may need a restart")
    smaller = Fix("", "lower work_mem; each sort and hash may use that much")
    return Cause(
        Kind.OUT_OF_MEMORY,
        title,
        sentence,
        1.0,
        evidence=(f"{limit}, and work_mem is {size(state.work_mem)}",) if state.work_mem else (),
        fixes=(smaller, larger) if state.memory_limit else (smaller,),
        objects=("work_mem", "limits.memory"),
    )
