"""Sessions that wait for locks."""

from __future__ import annotations

from collections.abc import Iterator

from pgdiagnosis.causes import CLUSTER, Cause, Fix, Kind, set_field
from pgdiagnosis.frames import Blocker
from pgdiagnosis.rules.comparison import MATTERS, MUCH, Comparison
from pgdiagnosis.sessions import Session, Wait
from pgdiagnosis.units import counted, duration, number

LASTING = 2.0
"""Seconds from which a blocker is a cause of its own. Quicker ones are contention."""


def causes(seen: Comparison) -> Iterator[Cause]:
    """Yield a cause for each lasting blocker, and one for all others.

    A lasting blocker is never usual, so the cluster does not look healthy after an hour of waiting. Advisory locks are
    the exception: applications wait for them on purpose.
    """
    brief: list[Blocker] = []
    for blocker in seen.now.blockers.values():
        age = max(blocker.session.transaction_age, blocker.victim.state_age)
        if age < LASTING or blocker.victim.event == "Lock:advisory":
            brief.append(blocker)
        elif (sessions := seen.now.sessions(blocker.waiting)) >= MATTERS:
            yield _queued(blocker, blocker.behind, sessions) if blocker.behind else _held(blocker, sessions)
    waiting, usually = seen.now.sessions(sum(blocker.waiting for blocker in brief)), seen.usual.waiting(Wait.LOCK)
    if seen.has_baseline and waiting - usually >= MATTERS and waiting >= MUCH * usually:
        yield _contention(max(brief, key=lambda blocker: blocker.waiting), waiting, usually)


def terminate(session: Session) -> Fix:
    """Return the fix that ends a session."""
    if not session.pid:
        return Fix("SELECT * FROM pg_prepared_xacts", "then run COMMIT PREPARED or ROLLBACK PREPARED", "postgres")
    return Fix(f"pgherd terminate {CLUSTER} {session.pid}", "disconnects the session and rolls its transaction back")


def _held(blocker: Blocker, sessions: float) -> Cause:
    holder = blocker.session
    waiting = f"A transaction of {holder} blocks {counted(sessions, 'session')}"
    evidence = (f"waiting: {blocker.victim.query}",)
    if holder.is_idle:
        timeout = "postgresql.parameters.idle_in_transaction_session_timeout=5min"
        return Cause(
            Kind.IDLE_TRANSACTION,
            f"an idle transaction of {holder.client} holds a lock",
            f"{waiting} and has been idle for {duration(holder.state_age)}.",
            sessions,
            holder.query,
            evidence,
            (terminate(holder), set_field(timeout, "ends such transactions in the future")),
        )
    return Cause(
        Kind.LONG_TRANSACTION,
        f"a long transaction of {holder.client} holds a lock",
        f"{waiting} and has been running for {duration(holder.transaction_age)}.",
        sessions,
        holder.query,
        evidence,
        (Fix(f"pgherd cancel {CLUSTER} {holder.pid}", "aborts the statement and its transaction"),),
    )


def _queued(blocker: Blocker, holder: Session, sessions: float) -> Cause:
    ddl = blocker.session
    return Cause(
        Kind.QUEUED_DDL,
        f"a statement of {ddl.client} waits for a table lock and blocks the queue",
        f"{ddl} waits for {holder}, with {counted(sessions, 'session')} queued behind it.",
        # The sessions behind it include none that the holder would not also release, so it ranks above the holder.
        sessions + 1,
        ddl.query,
        (f"holding the table for {duration(holder.transaction_age)}: {holder.query}",),
        (Fix(f"pgherd cancel {CLUSTER} {ddl.pid}", "repeat the statement later, after SET lock_timeout = '2s'"),),
    )


def _contention(example: Blocker, waiting: float, usually: float) -> Cause:
    return Cause(
        Kind.LOCK_CONTENTION,
        f"sessions of {example.victim.client} compete for the same locks",
        f"On average {number(waiting)} sessions wait for locks, usually {number(usually)}.",
        waiting - usually,
        example.victim.query,
        fixes=(Fix("", "shorten these transactions, or spread their writes over more rows"),),
    )
