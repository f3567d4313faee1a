"""Compares a table on both sides while clients write: row counts and checksums by range of the key.

The comparison is exact, because both sides are read in snapshots with the same transactions. Writers of the table wait
while the snapshots are taken, usually for milliseconds, and not while the rows are read.

A result is recorded in the target, with the target's timeline and the source's file. So it is void after a failover of
the target, and after a TRUNCATE, which PostgreSQL 10 does not replicate.
"""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial

from psycopg import errors, sql

from pgherd_instance.jobs.transfer import rate, replication
from pgherd_instance.jobs.transfer.sides import Database, Link
from pgherd_instance.jobs.transfer.tables import Table

RANGE = 100_000
"""Key values per range. A table without an integer key is one range."""
MAX_RANGES = 10_000
CHECKSUMS = """
SELECT {range}, count(*), sum(('x' || left(md5(ROW({columns})::text), 16))::bit(64)::bigint) FROM {rows} {pauses}
GROUP BY 1
"""
SNAPSHOT = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1"
CATCHES_UP_WITHIN, HELD_FOR = 10.0, 1.0
"""Seconds to wait for the target before the table is locked, and while it is."""
RECORD = "equal:"
SHOWN = 3


@dataclass(frozen=True)
class Result:
    """``difference`` is empty if the sides are equal."""

    rows: int
    difference: str


def timeline(target: Database) -> str:
    return str(target.value("SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)"))


def unproven(link: Link, replicated: Sequence[Table]) -> list[Table]:
    """Return the tables without a valid result."""
    recorded, now = link.target.group(RECORD), timeline(link.target)
    return [table for table in replicated if recorded.get(table.name) != f"{now} {table.file}"]


def rewritten(link: Link, replicated: Sequence[Table]) -> list[Table]:
    """Return the tables that were equal, and have been truncated or rewritten at the source since."""
    files = {name: stamp.partition(" ")[2] for name, stamp in link.target.group(RECORD).items() if stamp}
    return [table for table in replicated if files.get(table.name, table.file) != table.file]


def run(link: Link, table: Table, *, is_fenced: bool = False, max_rate: int = 0) -> Result | None:
    """Compare the table and record the result. Return None if its writers or the lag allowed no common snapshot.

    With ``is_fenced``, the source takes no writes and the target has caught up. ``max_rate`` is in bytes per second.
    """
    stamp = f"{timeline(link.target)} {table.file}"
    pauses = rate.pauses(link.target, table, max_rate)
    with link.source.again() as source, link.target.again() as target:
        # Before 12, floats had other digits. Fifteen digits are the same in all versions.
        digits = "0" if min(source.major, target.major) < 12 else "3"
        for side in (source, target):
            side.run(
                "SELECT set_config('extra_float_digits', %s, false), set_config('lock_timeout', '0', false)", digits
            )
        if not is_fenced and not _take_snapshots(link, table, source, target):
            return None
        width = _width(source, table)
        with ThreadPoolExecutor(2) as pool:
            old, new = pool.map(partial(_checksums, table, width), (source, target), (pauses, sql.SQL("")))
    result = Result(sum(count for count, _ in old.values()), _difference(table, width, old, new))
    link.target.put(RECORD + table.name, "" if result.difference else stamp)
    return result


def _take_snapshots(link: Link, table: Table, source: Database, target: Database) -> bool:
    if not replication.catches_up(link, CATCHES_UP_WITHIN):
        return False
    # Catching up needs the link's own session.
    with link.source.again() as holder, holder.session.transaction(force_rollback=True):
        try:
            holder.run("LOCK TABLE ONLY {table} IN SHARE MODE", table=table.identifier)
        except (errors.LockNotAvailable, errors.DeadlockDetected):
            return False
        if not replication.catches_up(link, HELD_FOR):
            return False
        for side in (source, target):
            side.run(SNAPSHOT)
            # TRUNCATE would empty the table even for an older snapshot.
            side.run("LOCK TABLE ONLY {table} IN ACCESS SHARE MODE NOWAIT", table=table.identifier)
    return True


def _width(source: Database, table: Table) -> int:
    """Return the key values per range. Sparse keys get wider ranges, which keeps their number small."""
    if table.key is None:
        return 0
    query = "SELECT max({key})::numeric - min({key}) FROM {rows}"
    span = int(source.value(query, key=sql.Identifier(table.key), rows=table.selection) or 0)
    return max(RANGE, span // MAX_RANGES)


def _checksums(table: Table, width: int, side: Database, pauses: sql.Composable) -> dict[int, tuple[int, int]]:
    part = sql.SQL("{} / {}").format(sql.Identifier(table.key), width) if table.key else sql.SQL("0::int")
    rows = side.run(CHECKSUMS, range=part, columns=table.column_list, rows=table.selection, pauses=pauses).fetchall()
    return {number: (count, checksum) for number, count, checksum in rows}


def _difference(table: Table, width: int, old: dict[int, tuple[int, int]], new: dict[int, tuple[int, int]]) -> str:
    differing = sorted(number for number in old.keys() | new.keys() if old.get(number) != new.get(number))
    if not differing:
        return ""
    counts = [sum(count for count, _ in side.values()) for side in (old, new)]
    text = f"{counts[0]} rows at the source, {counts[1]} at the target"
    if table.key is None:
        return f"{text}; the checksums differ"
    # Division rounds toward zero.
    bounds = [
        ((n - 1) * width + 1 if n <= 0 else n * width, n * width if n < 0 else (n + 1) * width - 1) for n in differing
    ]
    ranges = ", ".join(f"{low} to {high}" for low, high in bounds[:SHOWN])
    more = f" and {len(bounds) - SHOWN} more ranges" if len(bounds) > SHOWN else ""
    return f"{text}; the checksums differ for {table.key} {ranges}{more}"
