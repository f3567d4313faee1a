"""Compares a table on both sides while clients write: row counts and checksums by range of the key.

The comparison is exact, because both sides are read in snapshots with the same transactions. Writers of the table wait
while the snapshots are taken, usually for milliseconds, and not while the rows are read.

A result is recorded in the target, with the target's timeline and the source's file. So it is void after a failover of
the target, and after a TRUNCATE, which PostgreSQL 10 does not replicate.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial
from typing import LiteralString

from psycopg import errors, sql

from pgherd_instance.jobs.transfer.rows import rate, replication
from pgherd_instance.jobs.transfer.schema import search_path
from pgherd_instance.jobs.transfer.servers import tables
from pgherd_instance.jobs.transfer.servers.sides import Database, Link
from pgherd_instance.jobs.transfer.servers.state import Proof
from pgherd_instance.jobs.transfer.servers.tables import Table

RANGE = 100_000
"""Key values per range. A table without an integer key is one range."""
MAX_RANGES = 10_000
SMALL_TABLE = 2**20
"""Tables of at most these bytes share their snapshots."""
MAX_BATCH = 100
"""Tables that share one snapshot."""
WRITTEN = """
SELECT relation FROM pg_locks WHERE database = (SELECT oid FROM pg_database WHERE datname = current_database())
  AND mode NOT IN ('AccessShareLock', 'RowShareLock', 'SIReadLock')
"""
CHECKSUMS = """
SELECT {range}, count(*), sum(('x' || left(md5(ROW({columns})::text), 16))::bit(64)::bigint) FROM {rows} {pauses}
GROUP BY 1
"""
BEGIN: LiteralString = "BEGIN ISOLATION LEVEL REPEATABLE READ"
CATCHES_UP_WITHIN = 10.0
"""Seconds to wait for the target before the table is locked.

It is fixed, because a target that lags more would miss :data:`HELD_FOR`, and writers would wait in vain.
"""
HELD_FOR = 1.0
"""Seconds to wait for it while the table is locked."""
MAX_SHOWN = 3


@dataclass(frozen=True)
class Result:
    """The outcome of one table's comparison. ``difference`` is empty if the sides are equal.

    ``keys`` continues its sentence with the ranges that differ. These are row values, so no log or status gets them.
    """

    rows: int
    difference: str
    keys: str = field(repr=False)


def timeline(target: Database) -> str:
    return str(target.value("SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)"))


def unproven(link: Link, replicated: Sequence[Table]) -> list[Table]:
    """Return the tables without a valid result."""
    recorded = link.target.state.proofs.all()
    now = timeline(link.target)
    return [table for table in replicated if recorded.get(table.name) != Proof(now, table.file)]


def rewritten(link: Link, replicated: Sequence[Table]) -> list[Table]:
    """Return the tables that were equal, and have been truncated or rewritten at the source since."""
    files = {name: proof.file for name, proof in link.target.state.proofs.all().items() if proof}
    return [table for table in replicated if files.get(table.name, table.file) != table.file]


def run(link: Link, table: Table, *, is_fenced: bool = False, max_rate: int = 0) -> Result | None:
    """Compare the table and record the result. Return None if its writers or the lag allowed no common snapshot.

    With ``is_fenced``, the source takes no writes and the target has caught up. ``max_rate`` is in bytes per second.
    """
    proof = Proof(timeline(link.target), table.file)
    pauses = rate.pauses(link.target, table, max_rate)
    with _readers(link) as (source, target):
        if not is_fenced and not _take_snapshots(link, [table], source, target):
            return None
        width = _width(source, table)
        with ThreadPoolExecutor(2) as pool:
            old, new = pool.map(partial(_checksums, table, width), (source, target), (pauses, sql.SQL("")))
    result = Result(sum(count for count, _ in old.values()), *_difference(table, width, old, new))
    link.target.state.proofs.set(table.name, None if result.difference else proof)
    return result


def prove_small(link: Link, chosen: Sequence[Table], max_rate: int = 0) -> None:
    """Compare the small ones among these tables together, and record those that are equal.

    Those that differ or are being written to remain for :func:`run`.
    """
    sizes = tables.sizes(link.source) if len(chosen) > 1 else {}
    small = [table for table in chosen if sizes.get(table.name, SMALL_TABLE + 1) <= SMALL_TABLE]
    for batch in batches(small, sizes, max_rate):
        now = timeline(link.target)
        with _readers(link) as (source, target):
            written = {oid for (oid,) in source.run(WRITTEN).fetchall()}
            quiet = [table for table in batch if table.oid not in written]
            if not quiet or not _take_snapshots(link, quiet, source, target):
                continue
            with ThreadPoolExecutor(2) as pool:
                old, new = pool.map(partial(_totals, quiet), (source, target))
        equal = (table for number, table in enumerate(quiet) if old.get(number) == new.get(number))
        link.target.state.proofs.update({table.name: Proof(now, table.file) for table in equal})
        sleep_for_rate(max_rate, quiet, sizes)


def batches(chosen: Sequence[Table], sizes: Mapping[str, int], max_rate: int) -> Iterator[list[Table]]:
    """Divide small tables into batches. With a rate, each takes about a second, or has one table."""
    batch: list[Table] = []
    size = 0
    for table in chosen:
        if batch and (
            len(batch) == MAX_BATCH or size + sizes.get(table.name, 0) > (max_rate or MAX_BATCH * SMALL_TABLE)
        ):
            yield batch
            batch = []
            size = 0
        batch.append(table)
        size += sizes.get(table.name, 0)
    if batch:
        yield batch


def sleep_for_rate(max_rate: int, batch: Sequence[Table], sizes: Mapping[str, int]) -> None:
    """Sleep as long as reading the batch takes at that rate."""
    if max_rate:
        time.sleep(sum(sizes.get(table.name, 0) for table in batch) / max_rate)


@contextlib.contextmanager
def _readers(link: Link) -> Iterator[tuple[Database, Database]]:
    """Yield new sessions of both sides that print values alike."""
    with link.source.with_new_session() as source, link.target.with_new_session() as target:
        # Before 12, floats had other digits. Fifteen digits are the same in all versions.
        digits = "0" if min(source.major, target.major) < 12 else "3"
        for side in (source, target):
            side.run(
                "SELECT set_config('extra_float_digits', %s, false), set_config('lock_timeout', '0', false)", digits
            )
        yield source, target


def _take_snapshots(link: Link, chosen: Sequence[Table], source: Database, target: Database) -> bool:
    """Give both sessions snapshots with the same transactions, and return True if that succeeds.

    A rollback to a savepoint releases the writers, and keeps the snapshot.
    """
    if not replication.catches_up(link, CATCHES_UP_WITHIN):
        return False
    listed = sql.SQL(", ").join(sql.SQL("ONLY {}").format(table.identifier) for table in chosen)
    # Waiting for one table while others are locked could deadlock a client.
    waits = sql.SQL("NOWAIT" if len(chosen) > 1 else "")
    # TRUNCATE would empty a table even for an older snapshot.
    keep: LiteralString = "LOCK TABLE {listed} IN ACCESS SHARE MODE NOWAIT"
    try:
        source.run(f"{BEGIN}; SAVEPOINT held; SET LOCAL lock_timeout = '2s'")
        source.run("LOCK TABLE {listed} IN SHARE MODE {waits}", listed=listed, waits=waits)
        if not replication.catches_up(link, HELD_FOR):
            return False
        target.run(f"{BEGIN}; SELECT 1; {keep}", listed=listed)
        source.run(f"SELECT 1; ROLLBACK TO held; {keep}", listed=listed)
    except (errors.LockNotAvailable, errors.DeadlockDetected):
        return False
    return True


def _totals(chosen: Sequence[Table], side: Database) -> dict[int, tuple[int, int]]:
    """Return the count and checksum of each table that has rows, by its place in the list."""
    none = sql.SQL("")
    each = (
        sql.SQL(CHECKSUMS).format(
            range=sql.SQL("{}::int").format(number), columns=table.column_list, rows=table.selection, pauses=none
        )
        for number, table in enumerate(chosen)
    )
    rows = search_path.fetch(side, sql.SQL(" UNION ALL ").join(each))
    return {number: (count, checksum) for number, count, checksum in rows}


def _width(source: Database, table: Table) -> int:
    """Return the key values per range. Sparse keys get wider ranges, which keeps their number small."""
    if table.key is None:
        return 0
    query = sql.SQL("SELECT max({key})::numeric - min({key})::numeric FROM {rows}")
    ((span,),) = search_path.fetch(
        source, query.format(key=sql.Identifier(table.key), rows=table.selection), table.identifier
    )
    return max(RANGE, int(span or 0) // MAX_RANGES)


def _checksums(table: Table, width: int, side: Database, pauses: sql.Composable) -> dict[int, tuple[int, int]]:
    part = sql.SQL("{} / {}").format(sql.Identifier(table.key), width) if table.key else sql.SQL("0::int")
    query = sql.SQL(CHECKSUMS).format(range=part, columns=table.column_list, rows=table.selection, pauses=pauses)
    rows = search_path.fetch(side, query, table.identifier)
    return {number: (count, checksum) for number, count, checksum in rows}


def _difference(
    table: Table, width: int, old: dict[int, tuple[int, int]], new: dict[int, tuple[int, int]]
) -> tuple[str, str]:
    differing = sorted(number for number in old.keys() | new.keys() if old.get(number) != new.get(number))
    if not differing:
        return "", ""
    counts = [sum(count for count, _ in side.values()) for side in (old, new)]
    text = f"{counts[0]} rows at the source, {counts[1]} at the target; the checksums differ"
    if table.key is None:
        return text, ""
    # Division rounds toward zero.
    bounds = [
        ((n - 1) * width + 1 if n <= 0 else n * width, n * width if n < 0 else (n + 1) * width - 1) for n in differing
    ]
    ranges = ", ".join(f"{low} to {high}" for low, high in bounds[:MAX_SHOWN])
    more = f" and {len(bounds) - MAX_SHOWN} more ranges" if len(bounds) > MAX_SHOWN else ""
    return text, f" for {table.key} {ranges}{more}"
