"""Sessions that wait for the disk or for a synchronous standby."""

from __future__ import annotations

from collections.abc import Iterator

from pgdiagnosis.causes import CLUSTER, Cause, Fix, Kind, set_field
from pgdiagnosis.frames import Frame, Work
from pgdiagnosis.rules.comparison import MATTERS, MUCH, Comparison
from pgdiagnosis.sessions import Wait
from pgdiagnosis.units import counted, duration, size

MUCH_WAL = 2**20
"""Bytes per second below which WAL cannot keep a disk busy."""
LONG_RUNNING = 1.0
"""Seconds from which a statement can have written much WAL that is not counted yet."""
SLOW_COMMIT, STALLED_COMMIT = 0.005, 0.25
"""Seconds from which a commit is slow: compared with the usual, and without a comparison."""
_ASK_PROVIDER = Fix("", "check the volume's IOPS and throughput limits, and the provider's status")


def causes(seen: Comparison) -> Iterator[Cause]:
    """Yield the causes of slow commits."""
    if floods_wal(seen):
        sessions = seen.more_waiting(Wait.COMMIT) + max(0.0, seen.more_waiting(Wait.STANDBY))
        if sessions >= MATTERS:
            yield wal_flood(seen, sessions)
            return
    if _commits_are_slow(seen, Wait.COMMIT):
        sentence = f"{_commit_wait(seen, Wait.COMMIT, 'the disk')}, at {size(seen.now.rate('wal'))} of WAL per second."
        sessions = seen.more_waiting(Wait.COMMIT)
        yield Cause(Kind.SLOW_DISK, "the disk is slow", sentence, sessions, fixes=(_ASK_PROVIDER,), objects=("volume",))
    if _commits_are_slow(seen, Wait.STANDBY):
        yield _slow_standby(seen)


def floods_wal(seen: Comparison) -> bool:
    """True if far more WAL than usual is written."""
    return seen.has_baseline and seen.now.rate("wal") >= max(MUCH_WAL, MUCH * seen.usual.rate("wal"))


def wal_flood(seen: Comparison, sessions: float) -> Cause:
    """Blame the statement that writes the most WAL."""
    writer = _writer(seen.now)
    client = writer.client if writer else "an unnamed client"
    checkpoints = seen.now.counters.get("checkpoints", 0)
    larger = set_field("postgresql.parameters.max_wal_size=4GB", "fewer checkpoints; the volume needs this much space")
    return Cause(
        Kind.WAL_FLOOD,
        f"{client} writes far more WAL than usual",
        f"The server writes {size(seen.now.rate('wal'))} of WAL per second instead of {size(seen.usual.rate('wal'))}.",
        sessions,
        writer.text if writer else "",
        (f"{counted(checkpoints, 'forced checkpoint')} in {duration(seen.now.seconds)}",) if checkpoints else (),
        (Fix("", "write in smaller batches, with pauses"), *([larger] if checkpoints else [])),
        ("max_wal_size",),
    )


def _writer(now: Frame) -> Work | None:
    """A statement's WAL is counted only when it ends, and never by PostgreSQL 12.

    If the counted WAL is the smaller part, the writer is a statement that still runs. Without any counts, rows decide.
    """
    works = now.statements.values()
    counted_wal = sum(work.wal for work in works)
    if now.per_second(counted_wal) > now.rate("wal") / 2:
        return max(works, key=lambda work: work.wal)
    if running := [work for work in works if work.busy and work.longest >= LONG_RUNNING and may_write(work)]:
        return max(running, key=lambda work: work.busy)
    return None if counted_wal else max(works, key=lambda work: work.blocked and work.rows, default=None)


def may_write(work: Work) -> bool:
    return (work.plan is not None and work.plan.writes) or not work.text.lstrip().lower().startswith("select")


def slow_reads(seen: Comparison) -> Cause | None:
    """Blame the disk if sessions wait longer for it without reading more."""
    now, usually = (
        frame.per_second(sum(work.read + work.temporary for work in frame.statements.values()))
        for frame in (seen.now, seen.usual)
    )
    sessions = seen.more_waiting(Wait.DISK)
    if not seen.has_baseline or sessions < MATTERS or now > 1.5 * usually or seen.now.load > MUCH * sessions:
        return None
    sentence = f"The disk delays {counted(sessions, 'more session')} than usual, although they read no more."
    return Cause(Kind.SLOW_DISK, "the disk is slow", sentence, sessions, fixes=(_ASK_PROVIDER,), objects=("volume",))


def _per_commit(frame: Frame, wait: Wait) -> float:
    """Return the seconds that a writing transaction waits on average."""
    return frame.waiting(wait) * frame.seconds / max(1.0, frame.counters.get("writes", 0))


def _commits_are_slow(seen: Comparison, wait: Wait) -> bool:
    limit = max(SLOW_COMMIT, MUCH * _per_commit(seen.usual, wait)) if seen.has_baseline else STALLED_COMMIT
    return not seen.now.partial and seen.more_waiting(wait) >= MATTERS and _per_commit(seen.now, wait) >= limit


def _commit_wait(seen: Comparison, wait: Wait, what: str) -> str:
    if not seen.now.counters.get("writes"):
        return f"No commit finishes, and {what} delays {counted(seen.now.waiting(wait), 'session')}"
    usually = _per_commit(seen.usual, wait)
    instead = f" instead of {duration(usually)}" if usually else ""
    return f"A commit waits {duration(_per_commit(seen.now, wait))}{instead} for {what}"


def _slow_standby(seen: Comparison) -> Cause:
    standby = max(seen.now.state.standbys, key=lambda standby: standby.flush_lag, default=None)
    name = f"the synchronous standby {standby.name}" if standby else "a missing synchronous standby"
    evidence = []
    if standby and standby.flush_lag:
        where = "its disk" if standby.flush_lag > 2 * standby.write_lag else "the network or its node"
        lags = f"receives WAL after {duration(standby.write_lag)} and flushes it after {duration(standby.flush_lag)}"
        evidence.append(f"{standby.name} {lags}, which points to {where}")
    return Cause(
        Kind.SLOW_STANDBY,
        f"commits wait for {name}",
        f"{_commit_wait(seen, Wait.STANDBY, name)}.",
        seen.more_waiting(Wait.STANDBY),
        evidence=tuple(evidence),
        fixes=(Fix(f"pgherd status {CLUSTER}", "check the standby; with a third member, Patroni can replace it"),),
        objects=("synchronous_mode", "synchronous_commit"),
    )
