"""Finds obstacles to an upgrade, each with a fix.

These checks do not change the running server. :mod:`checks` adds the obstacles from ``pg_upgrade --check`` verbatim.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import starmap
from pathlib import Path

import psycopg
from psycopg import sql

from pgherd_instance.postgres import sessions
from pgherd_instance.postgres.private_settings import PORT
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.postgres.replay import private_server
from pgherd_instance.postgres.sessions import Session
from pgjobs.declared import NOTHING, Declared
from pgjobs.sort_order import IN_USE, Collation, SortOrder

PREPARED = "SELECT gid, database FROM pg_catalog.pg_prepared_xacts ORDER BY prepared"
EXTENSIONS = "SELECT extname FROM pg_catalog.pg_extension ORDER BY extname"
# These types store OIDs that change in an upgrade. regclass, regrole and regtype are preserved.
REG_COLUMNS = """
SELECT n.nspname, c.relname, a.attname, t.typname
FROM pg_catalog.pg_attribute a
JOIN pg_catalog.pg_class c ON c.oid = a.attrelid
JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
JOIN pg_catalog.pg_type t ON t.oid = a.atttypid
WHERE a.attnum > 0 AND NOT a.attisdropped AND c.relkind IN ('r', 'm', 'i')
  AND t.typname IN ('regcollation', 'regconfig', 'regdictionary', 'regnamespace', 'regoper', 'regoperator', 'regproc',
                    'regprocedure')
  AND n.nspname NOT IN ('pg_catalog', 'information_schema') AND n.nspname !~ '^pg_(toast|temp)'
ORDER BY 1, 2, 3
"""
UNFINISHED_COPIES = """
SELECT subname, subenabled, min(srrelid::pg_catalog.regclass::text)
FROM pg_catalog.pg_subscription_rel JOIN pg_catalog.pg_subscription AS s ON s.oid = srsubid
WHERE srsubstate NOT IN ('i', 'r') GROUP BY 1, 2 ORDER BY 1
"""


@dataclass(frozen=True)
class Obstacle:
    """A problem and its fix: an SQL statement with its database, or an instruction if SQL cannot help."""

    problem: str
    fix: str

    def __str__(self) -> str:
        return f"{self.problem}. To fix: {self.fix}"


def find(conninfo: str, target: str, extension_directory: Path, declared: Declared = NOTHING) -> Iterator[Obstacle]:
    """Yield the obstacles, given the directory with the new version's extension files. Raises psycopg.Error."""
    with sessions.connect(conninfo) as server:
        for gid, database in server.execute(PREPARED).fetchall():
            fix = sql.SQL("ROLLBACK PREPARED {}").format(sql.Literal(gid)).as_string(server)
            yield Obstacle(
                f"the prepared transaction {gid} of database {database} is open",
                f"{in_database(database, fix)}, or COMMIT PREPARED",
            )
    for server in sessions.in_each_database(conninfo):
        yield from _of_database(server, target, extension_directory, declared)


def _of_database(server: Session, target: str, extension_directory: Path, declared: Declared) -> Iterator[Obstacle]:
    database = server.info.dbname
    for (name,) in server.execute(EXTENSIONS).fetchall():
        if not (extension_directory / f"{name}.control").exists():
            drop = sql.SQL("DROP EXTENSION {}").format(sql.Identifier(name)).as_string(server)
            fix = declared.removal_of_extension(database, name, in_database(database, drop))
            yield Obstacle(
                f"the extension {name} of database {database} is not installed for PostgreSQL {target}",
                f"{fix}, or use an image that has it",
            )
    for schema, table, column, kind in server.execute(REG_COLUMNS).fetchall():
        change = sql.SQL("ALTER TABLE {} ALTER COLUMN {} TYPE text").format(
            sql.Identifier(schema, table), sql.Identifier(column)
        )
        yield Obstacle(
            f"the column {schema}.{table}.{column} of database {database} has the non-upgradable type {kind}",
            in_database(database, change.as_string(server)),
        )
    yield from unfinished_copies(server)


def unfinished_copies(server: Session) -> Iterator[Obstacle]:
    """Yield the subscriptions that are copying a table. That needs a slot whose name an upgrade would change."""
    database = server.info.dbname
    for name, is_enabled, table in server.execute(UNFINISHED_COPIES).fetchall():
        enable = sql.SQL("ALTER SUBSCRIPTION {} ENABLE").format(sql.Identifier(name)).as_string(server)
        wait = "wait until the copy has finished; pgherd logs shows its errors"
        yield Obstacle(
            f"the subscription {name} of database {database} has not finished copying the table {table}",
            wait if is_enabled else f"{in_database(database, enable)}, and {wait}",
        )


def of_sort_order(conninfo: str, layout: InstanceLayout, target: str) -> Iterator[Obstacle]:
    """Yield the collations that the empty cluster ``layout.new`` sorts differently. ``pg_upgrade`` keeps the indexes.

    Both servers share the C library, but each build may bring its own ICU.
    """
    orders = [order for server in sessions.in_each_database(conninfo) for order in _icu_orders(server)]
    if not orders:
        return
    settings = {"shared_buffers": "16MB", "huge_pages": "off"}
    with (
        private_server(layout.new, layout.bin_dir(target), settings, layout.environment()) as socket,
        sessions.connect("", "postgres", host=socket, port=PORT, user=layout.superuser.name) as server,
    ):
        for order in orders:
            if problem := _other_order(server, order):
                yield Obstacle(f"PostgreSQL {target} {problem}", "use a logical upgrade, which builds new indexes")


def _icu_orders(server: Session) -> Iterator[SortOrder]:
    for collation in starmap(Collation, server.execute(IN_USE).fetchall()):
        if collation.is_icu:
            (result,) = server.execute(collation.sorting().encode())
            yield SortOrder(server.info.dbname, collation, *result)


def _other_order(server: Session, order: SortOrder) -> str:
    try:
        with server.transaction(force_rollback=True):
            server.execute(order.definition().encode())
            differs = server.execute(order.difference().encode()).fetchone()
    except psycopg.Error as error:
        return f"cannot sort with {order}: {sessions.message(error)}"
    return f"sorts text differently with {order}" if differs else ""


def in_database(database: str, statement: str) -> str:
    """Prefix a statement with the database in which to run it."""
    return f"in database {database}: {statement}"
