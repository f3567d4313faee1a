"""Replaces the rows of a table whose changes the user's own subscribers receive.

On the way back, the previous source gets the tables that replication omits. Deleting and inserting all rows would send
each of them to its subscribers again. And a publisher refuses DELETE for a table without a key, which is the usual
reason why replication omits it.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import LiteralString

from psycopg import errors, sql

from pgherd_instance.jobs.transfer.servers.sides import Database
from pgherd_instance.jobs.transfer.servers.tables import Table
from pgjobs.transfer import PREFIX

IS_READ = """
SELECT EXISTS (SELECT FROM pg_publication WHERE strpos(pubname, %s) <> 1) OR EXISTS (
  SELECT FROM pg_replication_slots
  WHERE database = current_database() AND strpos(slot_name, %s) <> 1 AND slot_name !~ '_sync_')
"""
# Not every type has an equality, but each has a text. Equal rows are told apart by their number.
UNMATCHED: LiteralString = """
SELECT place FROM (
  SELECT ctid AS place, ROW({columns})::text AS line, row_number() OVER (PARTITION BY ROW({columns})::text) AS number
  FROM {these}) these
LEFT JOIN (SELECT ROW({columns})::text AS line, count(*) FROM {others} GROUP BY 1) others USING (line)
WHERE number > coalesce(others.count, 0)"""
INSERT: LiteralString = """
INSERT INTO {table} ({columns}) OVERRIDING SYSTEM VALUE SELECT {columns} FROM {new} WHERE ctid = ANY (ARRAY({rows}))"""


def are_present(database: Database) -> bool:
    """True if the database has a publication or a logical slot of the user."""
    return bool(database.value(IS_READ, PREFIX, PREFIX))


@contextlib.contextmanager
def merging(target: Database, table: Table) -> Iterator[sql.Identifier]:
    """Yield a temporary table for the new rows, and then change only the rows that differ.

    Call this in a transaction in the replica role. If the publisher refuses to delete a row, the table is truncated.
    """
    new = sql.Identifier("pg_temp", target.server.name)
    columns = table.column_list
    create: LiteralString = "CREATE TEMP TABLE {new} ON COMMIT DROP AS SELECT {columns} FROM {rows} WITH NO DATA"
    target.run(create, new=new, columns=columns, rows=table.selection)
    yield new
    surplus = sql.SQL(UNMATCHED).format(columns=columns, these=table.selection, others=new)
    if target.value("SELECT EXISTS ({rows})", rows=surplus):
        try:
            with target.session.transaction():
                target.run("DELETE FROM ONLY {it} WHERE ctid = ANY (ARRAY({rows}))", it=table.identifier, rows=surplus)
        except (errors.ObjectNotInPrerequisiteState, errors.InvalidColumnReference):
            target.run("TRUNCATE ONLY {it}", it=table.identifier)
    missing = sql.SQL(UNMATCHED).format(columns=columns, these=new, others=table.selection)
    target.run(INSERT, table=table.identifier, columns=columns, new=new, rows=missing)
