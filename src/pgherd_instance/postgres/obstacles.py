"""Finds obstacles to an upgrade, each with a fix.

These checks only query the running server. :mod:`checks` adds the findings of ``pg_upgrade --check`` verbatim.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from psycopg import sql

from pgherd_instance.postgres import sessions
from pgherd_instance.postgres.sessions import Session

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


@dataclass(frozen=True)
class Obstacle:
    """A problem and its fix: an SQL statement with its database, or an instruction if SQL cannot help."""

    problem: str
    fix: str

    def __str__(self) -> str:
        return f"{self.problem}. To fix: {self.fix}"


def find(conninfo: str, target: str, extension_directory: Path) -> Iterator[Obstacle]:
    """Yield the obstacles, given the directory with the new version's extension files. Raises psycopg.Error."""
    with sessions.connect(conninfo) as server:
        for gid, database in server.execute(PREPARED).fetchall():
            fix = sql.SQL("ROLLBACK PREPARED {}").format(sql.Literal(gid)).as_string(server)
            yield Obstacle(
                f"the prepared transaction {gid} of database {database} is open",
                f"{in_database(database, fix)}, or COMMIT PREPARED",
            )
    for server in sessions.in_each_database(conninfo):
        yield from _of_database(server, server.info.dbname, target, extension_directory)


def _of_database(server: Session, database: str, target: str, extension_directory: Path) -> Iterator[Obstacle]:
    for (name,) in server.execute(EXTENSIONS).fetchall():
        if not (extension_directory / f"{name}.control").exists():
            drop = sql.SQL("DROP EXTENSION {}").format(sql.Identifier(name)).as_string(server)
            yield Obstacle(
                f"the extension {name} of database {database} is not installed for PostgreSQL {target}",
                f"{in_database(database, drop)}, or use an image that has it",
            )
    for schema, table, column, kind in server.execute(REG_COLUMNS).fetchall():
        change = sql.SQL("ALTER TABLE {} ALTER COLUMN {} TYPE text").format(
            sql.Identifier(schema, table), sql.Identifier(column)
        )
        yield Obstacle(
            f"the column {schema}.{table}.{column} of database {database} has the non-upgradable type {kind}",
            in_database(database, change.as_string(server)),
        )


def in_database(database: str, statement: str) -> str:
    """Prefix a statement with the database in which to run it."""
    return f"in database {database}: {statement}"
