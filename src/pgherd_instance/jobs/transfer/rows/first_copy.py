"""Starts the replication of a database, and copies its small tables in the snapshot of the new slot.

For each table that a subscription copies, PostgreSQL opens a connection, creates a slot and reads the whole
publication. That grows with the square of the tables. So a subscription gets only the tables that are large against
that cost. The others are published before the slot exists, and read in its snapshot: the slot then delivers exactly the
changes that the copy lacks, and no writer waits.

The subscription is created last, so an interruption starts again. A table that fails here, or that is left when the
slot retains half of the allowed WAL, is withdrawn, and the subscription copies it later.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence

import psycopg
from psycopg import sql

from pgherd_instance.jobs.transfer.rows import compare, replication
from pgherd_instance.jobs.transfer.servers import tables
from pgherd_instance.jobs.transfer.servers.sides import Database, Link, Transfer, first_line
from pgherd_instance.jobs.transfer.servers.tables import Table

logger = logging.getLogger(__name__)

SMALL_TABLE = 2**20
"""A table of at most these bytes is small."""
FOR_EACH_TABLE = 4096
"""So is one of at most these bytes for each table of the database."""
BLOCK = 2**17
# The creation of the subscription flushes these commits.
WRITING = "SET LOCAL session_replication_role = replica; SET LOCAL synchronous_commit = off; DELETE FROM {rows}"


def start(transfer: Transfer, link: Link, replicated: Sequence[Table], say: Callable[[str], None]) -> None:
    """Create the publication, the slot and a disabled subscription. ``say`` reports the progress."""
    request = transfer.request
    source = link.source
    sizes = tables.sizes(link.source)
    limit = max(SMALL_TABLE, FOR_EACH_TABLE * len(replicated))
    small = sorted(
        (one for one in replicated if sizes.get(one.name, 0) <= limit), key=lambda one: sizes.get(one.name, 0)
    )
    replication.unpublish(source)
    replication.publish(link)
    small = replication.add_all(source, small)
    for name in link.target.state.proofs.all():
        link.target.state.proofs.delete(name)
    link.target.state.is_analyzed.delete()
    prepared = "".join(f", and for {one}" for one in tables.prepared_transactions(source)[:1])
    say(f"waiting for the source's running transactions to end{prepared}")
    copied: set[str] = set()
    with replication.new_slot(link) as snapshot:
        for batch in compare.batches(small, sizes, request.max_rate):
            if replication.lag(link) > request.max_retained_wal // 2:
                break
            say(f"copying small tables, {len(copied)} of {len(small)} are complete")
            copied |= _copy_batch(link, batch, snapshot)
            compare.sleep_for_rate(request.max_rate, batch, sizes)
    replication.withdraw(source, [table for table in small if table.name not in copied])
    replication.subscribe(transfer, link, copy=False)


def _copy_batch(link: Link, batch: Sequence[Table], snapshot: str) -> set[str]:
    """Return the tables that have arrived. The sessions are new, because each caches all tables that it has used."""
    copied = set()
    with link.source.with_new_session() as source, link.target.with_new_session() as target:
        for table in batch:
            try:
                _copy(source, target, table, snapshot)
                copied.add(table.name)
            except psycopg.Error as error:
                if source.session.closed or target.session.closed:
                    raise
                logger.info("%s of %s is left to the subscription: %s", table.name, source, first_line(error))
    return copied


def _copy(source: Database, target: Database, table: Table, snapshot: str) -> None:
    encoding = target.session.info.parameter_status("server_encoding")
    columns = sql.SQL("({})").format(table.column_list) if table.columns else sql.SQL("")
    write = sql.SQL("COPY {} {} FROM STDIN (ENCODING {})").format(table.identifier, columns, encoding)
    with target.session.transaction(), source.session.transaction():
        reading = "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT {snapshot}"
        source.run(reading, snapshot=sql.Literal(snapshot))
        target.run(WRITING, rows=table.selection)
        read = table.copy_out(encoding)
        with source.session.cursor().copy(read) as rows, target.session.cursor().copy(write) as into:
            block = bytearray()
            for row in rows:
                block += row
                if len(block) > BLOCK:
                    into.write(bytes(block))
                    block.clear()
            into.write(bytes(block))
