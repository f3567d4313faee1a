"""Statements that pay for work that vacuum has not done: dead rows, empty pages, and indexes that need care."""

from __future__ import annotations

from pgdiagnosis.causes import CLUSTER, Cause, Fix, Kind
from pgdiagnosis.frames import Horizon
from pgdiagnosis.indexes import ONLINE
from pgdiagnosis.plans import LARGE, Table
from pgdiagnosis.rules.comparison import MUCH
from pgdiagnosis.rules.locks import END_PREPARED, terminate
from pgdiagnosis.rules.reads import BLOCK
from pgdiagnosis.rules.storage import floods_wal
from pgdiagnosis.rules.suspects import Suspect
from pgdiagnosis.units import duration, number, quantity, size
from pgjobs.sql_quoting import qualified

OLD_TRANSACTION = 10
OLD_FEEDBACK = 1000
"""Transactions by which a connected standby must be behind to be blamed."""
EMPTY_PAGES = 1000


def dead_rows(suspect: Suspect) -> Cause | None:
    # Dead rows also matter in a large table, if they are most of what the statement passes.
    waste = suspect.waste or suspect.index_waste
    passed = max(1.0, waste.rows) if waste and suspect.is_costlier else 0
    table = max(suspect.tables, key=lambda table: table.dead_rows, default=None)
    if table is None or table.dead_rows < max(LARGE / 2, min(table.rows, passed or table.rows)):
        return None
    if suspect.is_new and suspect.plan.writes and floods_wal(suspect.seen):
        # A bulk write leaves these rows behind itself.
        return None
    now = suspect.seen.now
    detail = (
        f"{table.name} has {number(table.dead_rows)} dead and {quantity(table.rows, 'live row')} in {size(table.size)}"
    )
    vacuum = suspect.sql(f"VACUUM (ANALYZE) {table.sql}", ONLINE)
    # Otherwise the pages stay, and a sequential scan still reads them.
    if any(scan.sequential and suspect.plan.table(scan) == table for scan in suspect.plan.scans):
        vacuum = _rewrite(suspect, table)
    holder, horizon = now.state.oldest, now.state.horizon
    if horizon and (horizon.age >= OLD_FEEDBACK or not horizon.active):
        keeper, fix = _keeper(horizon)
        return suspect.cause(Kind.OLD_SNAPSHOT, f"{keeper} keeps dead rows in {table.name}", detail, fix, vacuum)
    if holder and holder.transaction_age >= max(OLD_TRANSACTION, MUCH * suspect.work.longest):
        detail += f", and {holder} has had a transaction open for {duration(holder.transaction_age)}"
        title = f"an old transaction of {holder.client} keeps dead rows in {table.name}"
        return suspect.cause(Kind.OLD_SNAPSHOT, title, detail, terminate(holder), vacuum)
    last = f"last vacuumed {duration(now.end - table.vacuumed)} ago" if table.vacuumed else "never vacuumed"
    setting = "SET (autovacuum_vacuum_scale_factor = 0.01)" if table.autovacuum else "RESET (autovacuum_enabled)"
    note = "makes autovacuum start earlier" if table.autovacuum else "autovacuum is off for this table"
    tuning = suspect.sql(f"ALTER TABLE {table.sql} {setting}", note)
    title = f"vacuum does not keep up with table {table.name}"
    return suspect.cause(Kind.VACUUM_BEHIND, title, f"{detail}, and was {last}", vacuum, tuning)


def _rewrite(suspect: Suspect, table: Table) -> Fix:
    note = f"blocks the table while it copies {quantity(table.rows, 'row')}; pg_repack does not"
    return suspect.sql(f"VACUUM (FULL, ANALYZE) {table.sql}", note)


def _keeper(horizon: Horizon) -> tuple[str, Fix]:
    if horizon.kind == "prepared":
        return "a prepared transaction", END_PREPARED
    if horizon.active:
        note = "end its longest query, or turn hot_standby_feedback off"
        return f"a query on the replica {horizon.name}", Fix(f"pgherd status {CLUSTER}", note)
    # The name of a slot has only letters, digits and underscores.
    drop = f"SELECT pg_drop_replication_slot('{horizon.name}')"
    return f"the unused slot {horizon.name}", Fix(drop, "its replica may have to be copied again", "postgres")


def empty_pages(suspect: Suspect) -> Cause | None:
    """Vacuum has freed the space, but a sequential scan still reads it. A row needs at most one page."""
    for scan in suspect.plan.scans:
        table = suspect.plan.table(scan)
        is_counted = table is not None and (table.vacuumed or table.analyzed)
        if table and is_counted and scan.sequential and table.size / BLOCK >= table.rows + EMPTY_PAGES:
            return suspect.cause(
                Kind.VACUUM_BEHIND,
                f"table {table.name} is mostly empty space",
                f"it reads {size(table.size)} for {quantity(table.rows, 'row')}",
                _rewrite(suspect, table),
            )
    return None


def worn_index(suspect: Suspect) -> Cause | None:
    """The same plan finds as few rows as before, but passes many more pages of its index."""
    waste = suspect.index_waste
    if not waste or not suspect.is_costlier or suspect.has_new_plan:
        return None
    tables = {table.name: table for table in suspect.tables}
    used = [index for scan in suspect.plan.scans if scan.table == waste.name for index in scan.indexes]
    if len(used) != 1 or not (table := tables.get(waste.name)):
        return None
    index, detail = qualified(table.schema, used[0]), f"each call reads {quantity(waste.index_blocks, 'page')} of it"
    if table.special.get(used[0]) == "gin":
        return suspect.cause(
            Kind.VACUUM_BEHIND,
            f"new entries pile up in the pending list of the index {used[0]}",
            detail,
            suspect.sql(f"VACUUM {table.sql}", "moves them into the index"),
            suspect.sql(f"ALTER INDEX {index} SET (fastupdate = off)", "keeps the list empty, and slows writes down"),
        )
    fix = suspect.sql(f"REINDEX INDEX CONCURRENTLY {index}", ONLINE)
    return suspect.cause(Kind.VACUUM_BEHIND, f"the index {used[0]} is bloated", detail, fix)


def unmarked_pages(suspect: Suspect) -> Cause | None:
    """An index-only scan still visits each page that has changed since the last vacuum."""
    reads = suspect.reads
    if not reads or suspect.has_new_plan or not suspect.is_costlier or reads.index_blocks > reads.blocks / 2:
        return None
    scans = [node for node in suspect.plan.outline if "Scan" in node and node.endswith(f" on {reads.name}")]
    table = next((table for table in suspect.tables if table.name == reads.name), None)
    if not (table and scans and all(node.startswith("Index Only Scan") for node in scans)) or reads.scanned >= 1:
        return None
    return suspect.cause(
        Kind.VACUUM_BEHIND,
        f"index-only scans must visit table {table.name}, which has changed since its last vacuum",
        f"each call fetches {quantity(reads.blocks - reads.index_blocks, 'page')} of the table",
        suspect.sql(f"VACUUM {table.sql}", "updates the visibility map"),
    )
