"""Sessions that wait for locks.

Invariant: a fix ends a session only if that session has held its lock for a while, and still blocks others. In a queue
for a hot row, the holder changes all the time, and ending one does not help.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from pgdiagnosis.causes import CLUSTER, Cause, Fix, Kind, set_field
from pgdiagnosis.charging import statement_key
from pgdiagnosis.frames import Blocker
from pgdiagnosis.migration.advice import changes_schema, gentler
from pgdiagnosis.rules.comparison import MATTERS, MUCH, Comparison
from pgdiagnosis.sessions import Session, Wait
from pgdiagnosis.units import average, counted, duration

LASTING, STUCK = 2.0, 10.0
"""Seconds from which a blocker is a cause of its own: if it is the only one, and if others held the lock before it."""
CROWD = 2.0
"""Waiting sessions from which changing holders are a cause even without a usual load."""
END_PREPARED = Fix("SELECT * FROM pg_prepared_xacts", "then run COMMIT PREPARED or ROLLBACK PREPARED", "postgres")
_TAKES_NEXT_ROW = re.compile(r"(?=.*\bLIMIT\b)(?!.*\bSKIP LOCKED\b).*\bFOR (NO KEY )?UPDATE\b", re.IGNORECASE)
_WEAKER = "; FOR NO KEY UPDATE does not block the checks of foreign keys"
_CONTENDED = {
    "relation": ("a table lock", "avoid LOCK TABLE, TRUNCATE, REFRESH and DDL in frequent transactions"),
    "advisory": ("an advisory lock", "hold it for a shorter time, or use pg_try_advisory_lock or finer keys"),
    "extend": ("the end of a growing table", "insert through fewer connections, in larger batches"),
    "object": ("a lock at commit, such as that of NOTIFY", "send fewer notifications, from one connection"),
    "page": ("a page of an index", "for a GIN index, set fastupdate = off"),
}
"""Type of lock → what sessions compete for, and the advice. All other types concern rows."""


def causes(seen: Comparison) -> Iterator[Cause]:
    """Yield a cause for each lasting blocker, and one for all others.

    A lasting blocker is never usual, so the cluster does not look healthy after an hour of waiting. Advisory locks are
    the exception: applications may wait for them on purpose.
    """
    brief, blockers, usually = list[Blocker](), list(seen.now.blockers.values()), seen.usual.waiting(Wait.LOCK)
    for blocker in blockers:
        sessions = seen.now.sessions(blocker.waiting)
        if not _is_lasting(blocker, blockers):
            brief.append(blocker)
        elif blocker.victim.event == "Lock:advisory":
            yield from [_addressed(_advisory(blocker, sessions), blocker)] if sessions - usually >= MATTERS else ()
        elif sessions >= MATTERS:
            cause = _queued(blocker, blocker.behind, sessions) if blocker.behind else _held(blocker, sessions)
            yield _addressed(cause, blocker)
    waiting = seen.now.sessions(sum(blocker.waiting for blocker in brief))
    is_crowded = waiting > CROWD and len(brief) > 1
    if (seen.has_baseline or is_crowded) and waiting - usually >= MATTERS and waiting >= MUCH * usually:
        yield _contention(seen, brief, waiting - usually)


def terminate(session: Session) -> Fix:
    """Return the fix that ends a session."""
    if not session.pid:
        return END_PREPARED
    return Fix(f"pgherd terminate {CLUSTER} {session.pid}", "disconnects the session and rolls its transaction back")


def _is_lasting(blocker: Blocker, blockers: Sequence[Blocker]) -> bool:
    """A holder without a transaction shows no age. If it is the only one, its victim's wait is the measure."""
    has_rivals = any(one is not blocker and one.ended and one.victim.query == blocker.victim.query for one in blockers)
    if has_rivals or blocker.ended:
        return blocker.session.transaction_age >= STUCK
    is_in_transaction = blocker.session.transaction_age > 0 and blocker.victim.event != "Lock:advisory"
    return max(blocker.session.transaction_age, 0 if is_in_transaction else blocker.victim.state_age) >= LASTING


def _addressed(cause: Cause, blocker: Blocker) -> Cause:
    """Omit a command for a session that has moved on. A commit that waits for a standby must not be ended either."""
    is_victim = blocker.session.wait is Wait.STANDBY
    if not blocker.ended and not is_victim:
        return cause
    fixes = tuple(fix for fix in cause.fixes if not fix.signals)
    return replace(
        cause, fixes=fixes, follows=is_victim, sentence=cause.sentence + " It no longer blocks any." * blocker.ended
    )


def _held(blocker: Blocker, sessions: float) -> Cause:
    holder = blocker.session
    waiting = f"A transaction of {holder} blocks {counted(sessions, 'session')}"
    evidence = (f"waiting: {blocker.victim.query}",)
    if not holder.pid:
        title = "a prepared transaction holds a lock"
        sentence = f"A prepared transaction blocks {counted(sessions, 'session')}."
        return Cause(Kind.IDLE_TRANSACTION, title, sentence, sessions, "", evidence, (END_PREPARED,))
    if holder.is_idle and holder.state_age >= min(LASTING, holder.transaction_age / 2):
        timeout = "postgresql.parameters.idle_in_transaction_session_timeout=5min"
        return Cause(
            Kind.IDLE_TRANSACTION,
            f"an idle transaction of {holder.client} holds a lock",
            f"{waiting} and has been idle for {duration(holder.state_age)}.",
            sessions,
            holder.query,
            evidence,
            (terminate(holder), set_field(timeout, "ends such transactions in the future"), *_guarded(holder)),
        )
    # A transaction of many short statements cannot be cancelled reliably.
    cancel = Fix(f"pgherd cancel {CLUSTER} {holder.pid}", "aborts the statement and its transaction")
    better = [Fix("", advice)] if (advice := gentler(holder.query)) else []
    return Cause(
        Kind.LONG_TRANSACTION,
        f"a long transaction of {holder.client} holds a lock",
        f"{waiting} and has been running for {duration(holder.transaction_age)}.",
        sessions,
        holder.query,
        evidence,
        (cancel if holder.state_age >= LASTING else terminate(holder), *better, *_guarded(holder)),
    )


def _advisory(blocker: Blocker, sessions: float) -> Cause:
    holder = blocker.session
    pooler = Fix("", "if it came through a pooler in transaction mode, take such locks over a direct connection")
    warning = "a waiting session then gets the lock, so first make sure that the work it protects is over"
    return Cause(
        Kind.ADVISORY_LOCK,
        f"a session of {holder.client} holds an advisory lock",
        f"{holder} blocks {counted(sessions, 'session')} and has been {holder.state} for {duration(holder.state_age)}.",
        sessions,
        holder.query,
        (f"waiting: {blocker.victim.query}",),
        (replace(terminate(holder), note=warning), *([pooler] if holder.state == "idle" else [])),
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
        (Fix(f"pgherd cancel {CLUSTER} {ddl.pid}", "repeat the statement later"), *_guarded(ddl)),
    )


def _guarded(session: Session) -> list[Fix]:
    """Recommend the guard for a statement that changes the schema."""
    command = f"pgherd migrate {CLUSTER} --dbname {shlex.quote(session.database)} -- COMMAND"
    note = "repeats the migration, and limits how long clients wait for it"
    return [Fix(command, note)] if changes_schema(session.query) and session.database.isprintable() else []


def _contention(seen: Comparison, blockers: Sequence[Blocker], sessions: float) -> Cause:
    example = max(blockers, key=lambda blocker: blocker.waiting)
    victim, holder, usually = example.victim, example.session, seen.usual.waiting(Wait.LOCK)
    what, advice = _CONTENDED.get(victim.event.removeprefix("Lock:")) or _on_rows(seen, victim, blockers)
    evidence = [f"one holder: {holder}, {holder.state} after {duration(holder.transaction_age)}: {holder.query}"]
    title = f"sessions of {victim.client} compete for {what}"
    if deadlocks := seen.now.counters.get("deadlocks"):
        title, advice = f"sessions of {victim.client} deadlock", "lock rows in the same order in every transaction"
        evidence.append(f"{counted(deadlocks, 'deadlock')} in {duration(seen.now.seconds)}")
    elif _is_one_sided(blockers, holder):
        title = f"short transactions of {holder.client} keep {victim.client} waiting for {what}"
        advice = gentler(holder.query) or advice
        advice += _WEAKER * bool(re.search(r"\bFOR UPDATE\b", holder.query, re.IGNORECASE))
        victim, evidence = holder, [*evidence, f"waiting: {victim.query}"]
    sentence = f"Sessions that wait for locks: {average(sessions + usually)} on average, usually {average(usually)}."
    return Cause(Kind.LOCK_CONTENTION, title, sentence, sessions, victim.query, tuple(evidence), (Fix("", advice),))


def _is_one_sided(blockers: Sequence[Blocker], holder: Session) -> bool:
    """True if this client causes most waits, and never waits itself. Otherwise the sessions take turns."""
    own = sum(one.waiting for one in blockers if one.session.client == holder.client)
    is_victim = any(one.victim.client == holder.client for one in blockers)
    return own > sum(one.waiting for one in blockers) / 2 and not is_victim


def _on_rows(seen: Comparison, victim: Session, blockers: Sequence[Blocker]) -> tuple[str, str]:
    work = seen.now.statements.get(statement_key(victim.database, victim.query_id, victim.query))
    tables = {work.plan.whole(table).name for table in work.plan.tables} if work and work.plan else set()
    what = f"the same rows of {tables.pop()}" if len(tables) == 1 else "the same rows"
    if _TAKES_NEXT_ROW.match(victim.query):
        return what, "add SKIP LOCKED, so that each worker takes another row"
    if sum(one.waiting for one in blockers if one.session.is_idle) > sum(one.waiting for one in blockers) / 2:
        return what, "the holders wait for their application: make this write the last step before COMMIT"
    return what, "shorten these transactions, or spread their writes over more rows"
