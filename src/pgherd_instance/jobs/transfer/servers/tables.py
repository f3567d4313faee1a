"""The tables and sequences that a transfer moves, and how each table travels.

A table is published only if that cannot break the source (:mod:`pgherd_instance.replication.publishable`). The other
tables are copied while writes are stopped.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, LiteralString

from psycopg import errors, sql

from pgherd_instance.jobs.transfer.servers import failures, left_out
from pgherd_instance.jobs.transfer.servers.sides import Database
from pgherd_instance.postgres.obstacles import Obstacle
from pgherd_instance.replication import publishable
from pgherd_instance.system.errors import FixableError
from pgjobs.sql_quoting import identifier
from pgjobs.transfer import PREFIX

# Of an extension's tables, only those that it marks as configuration hold user data, as in pg_dump.
TABLES = """
SELECT c.oid, n.nspname, c.relname, c.relkind, c.relpersistence,
  ARRAY(SELECT attname::text FROM pg_attribute a WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped
        AND coalesce(to_jsonb(a) ->> 'attgenerated', '') = '' ORDER BY attnum),
  (SELECT attname::text FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = indkey[0]
   WHERE indrelid = c.oid AND indisprimary AND atttypid IN (20, 21, 23)),
  c.relfilenode || '.' || c.relnatts, pg_has_role(c.relowner, 'USAGE'), c.relowner::regrole::text,
  c.relforcerowsecurity, e.extname::text, e.extcondition[array_position(e.extconfig, c.oid)]
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
LEFT JOIN pg_depend d ON d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.deptype = 'e'
LEFT JOIN pg_extension e ON e.oid = d.refobjid
WHERE c.relkind IN ('r', 'p') AND n.nspname !~ %s AND (e.oid IS NULL OR c.oid = ANY (e.extconfig)) ORDER BY 1, 2
"""
SIZES = """
SELECT c.oid, n.nspname, c.relname, coalesce(pg_table_size(c.oid), 0) FROM pg_class c
JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind = 'r' AND n.nspname !~ %s
"""
PREPARED = """
SELECT quote_literal(gid), p.database::text FROM pg_prepared_xacts p
WHERE CASE WHEN %s::oid IS NULL THEN prepared < now() - interval '1 min'
ELSE p.database = current_database() AND EXISTS (
  SELECT FROM pg_locks own JOIN pg_locks held USING (virtualtransaction)
  WHERE own.transactionid = p.transaction AND held.relation = %s::oid AND held.mode <> 'AccessShareLock') END
ORDER BY prepared LIMIT 3
"""
OLDEST_WRITER = """
SELECT pid FROM pg_locks l JOIN pg_stat_activity a USING (pid)
WHERE l.relation = %s::oid AND a.datname = current_database() AND l.granted AND pid <> pg_backend_pid()
  AND l.mode NOT IN ('AccessShareLock', 'RowShareLock', 'SIReadLock') ORDER BY a.xact_start LIMIT 1
"""
SEQUENCES = """
SELECT c.oid, n.nspname, c.relname FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
LEFT JOIN pg_depend d ON d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.deptype = 'e'
LEFT JOIN pg_extension e ON e.oid = d.refobjid
WHERE c.relkind = 'S' AND n.nspname !~ %s AND (e.oid IS NULL OR c.oid = ANY (e.extconfig)) ORDER BY 1, 2
"""


@dataclass(frozen=True)
class Table:
    """A table of the user.

    ``name`` is qualified and quoted. ``unreplicated`` is the reason why the table cannot be published, if any.

    ``fix`` makes it publishable. ``key`` is the first column of the primary key if it is an integer. ``file`` changes
    with each TRUNCATE, rewrite or new column. ``condition`` is the WHERE clause that selects the user's rows in an
    extension's table.
    """

    oid: int
    name: str
    parts: tuple[str, str]
    columns: tuple[str, ...]
    has_rows: bool
    unreplicated: str
    fix: str
    key: str | None
    file: str
    is_owned: bool
    owner: str
    hides_rows: bool
    of_extension: bool
    condition: str

    @property
    def identifier(self) -> sql.Identifier:
        return sql.Identifier(*self.parts)

    @property
    def column_list(self) -> sql.Composable:
        return sql.SQL(", ").join(map(sql.Identifier, self.columns))

    @property
    def selection(self) -> sql.Composable:
        """The text after FROM."""
        return sql.SQL("ONLY {} {}").format(self.identifier, sql.SQL(self.condition))

    def copy_out(self, encoding: str | None) -> sql.Composed:
        """Return the COPY that reads the rows. It avoids a query, whose plan can need a :mod:`schema.search_path`."""
        if self.condition or not self.columns:
            rows = sql.SQL("(SELECT {} FROM {})").format(self.column_list, self.selection)
        else:
            rows = sql.SQL("{} ({})").format(self.identifier, self.column_list)
        return sql.SQL("COPY {} TO STDOUT (ENCODING {})").format(rows, encoding)


def ignored(database: Database) -> str:
    """Return a regular expression for the schemas of which nothing is transferred."""
    names = (re.sub(r"[^\w\x80-\U0010ffff]", r"\\\g<0>", name) for name in left_out.schemas(database))
    return f"^(pg_.*|information_schema|{PREFIX}.*|{'|'.join(names)})$"


def moved(database: Database, query: LiteralString) -> list[tuple[Any, ...]]:
    """Run a query that takes :func:`ignored`, and drop the rows that start with the OID of a relation that stays."""
    staying = left_out.relations(database)
    return [row for row in database.run(query, ignored(database)).fetchall() if row[0] not in staying]


def read(database: Database) -> list[Table]:
    """Return the user's tables, including partitioned ones."""
    tables = []
    problems = {problem.oid: problem for problem in publishable.problems(database.session)}
    for row in moved(database, TABLES):
        oid, schema, relation, kind, persistence, columns, key, file, *rest = row
        is_owned, owner, hides_rows, extension, condition = rest
        name = sql.Identifier(schema, relation).as_string()
        problem = problems.get(oid)
        unreplicated = fix = ""
        if extension:
            unreplicated = f"it belongs to the extension {extension}"
        elif persistence != "p":
            unreplicated = "it is unlogged"
            fix = f"ALTER TABLE {name} SET LOGGED"
        elif problem:
            unreplicated = f"it {problem.reason}"
            fix = problem.fix
        tables.append(
            Table(
                oid=oid,
                name=name_of(schema, relation),
                parts=(schema, relation),
                columns=tuple(columns),
                has_rows=kind == "r",
                unreplicated=unreplicated,
                fix=fix,
                key=key,
                file=file,
                is_owned=is_owned,
                owner=owner,
                hides_rows=hides_rows,
                of_extension=bool(extension),
                condition=condition or "",
            )
        )
    return tables


def name_of(schema: str, relation: str) -> str:
    """Return a qualified name. PostgreSQL's own quoting depends on the keywords of its version."""
    parts = (part if re.fullmatch("[a-z_][a-z0-9_]*", part) else identifier(part) for part in (schema, relation))
    return ".".join(parts)


@contextlib.contextmanager
def locked(database: Database, table: Table) -> Iterator[None]:
    """Run a transaction that excludes the table's writers. Raises InstanceError if they do not finish in time."""
    try:
        with database.session.transaction():
            database.run("LOCK TABLE ONLY {table} IN SHARE ROW EXCLUSIVE MODE", table=table.identifier)
            yield
    except errors.LockNotAvailable:
        raise _lock_error(database, table) from None


def _lock_error(database: Database, table: Table) -> FixableError:
    """Name the transaction that keeps a table locked."""
    if prepared := prepared_transactions(database, table):
        return FixableError(f"{table.name} in {database} is locked by {prepared[0].problem}", prepared[0].fix)
    pid = database.value(OLDEST_WRITER, table.oid)
    fix = f"end the transaction of process {pid}" if pid else failures.LOCKED
    return FixableError(f"a long transaction holds a lock on {table.name} in {database}", fix)


def prepared_transactions(database: Database, locking: Table | None = None) -> list[Obstacle]:
    """Describe the prepared transactions of the server that are older than a minute, or those that lock the table.

    No session shows them, so each comes with its fix.
    """
    rows = database.run(PREPARED, *[locking.oid if locking else None] * 2).fetchall()
    ending = "COMMIT PREPARED {0} or ROLLBACK PREPARED {0}"
    return [
        Obstacle(f"the prepared transaction {gid}", f"in database {name}: {ending.format(gid)}") for gid, name in rows
    ]


def replicated(database: Database) -> list[Table]:
    return [table for table in read(database) if table.has_rows and not table.unreplicated]


def copied_directly(database: Database, *, replicates: bool) -> list[Table]:
    """Return the tables whose rows are copied in the switch."""
    return [table for table in read(database) if table.has_rows and (table.unreplicated or not replicates)]


def sizes(database: Database) -> dict[str, int]:
    """Return the bytes of each table, without indexes."""
    return {name_of(schema, name): int(size) for _, schema, name, size in moved(database, SIZES)}


def sequences(database: Database) -> list[sql.Identifier]:
    return [sql.Identifier(schema, name) for _, schema, name in moved(database, SEQUENCES)]
