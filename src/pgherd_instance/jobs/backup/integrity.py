"""Integrity checks of a restored data directory.

There are three checks, because each one misses something:

* ``pg_verifybackup`` compares all files with the backup's checksums before a server touches them. A chain of
  incremental backups has no such checksums.
* ``pg_amcheck`` reads every page of every table and B-tree.
* Each table's rows are counted and compared with the estimate that the last VACUUM or ANALYZE left in the catalog. To
  the other checks, a table with a missing file looks empty.

PostgreSQL 12 lacks the first program, and 12 and 13 the second. There, this module compares the checksums and calls
the extension ``amcheck``, which checks B-trees against their tables but not the tables' own structure.

A check that fails without showing damage raises Inconclusive. The server's log may still show it (``Evidence``).
"""

from __future__ import annotations

import os
import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from functools import reduce
from pathlib import Path

import psycopg
from google_crc32c import extend as crc32c
from psycopg.sql import SQL, Identifier, Literal

from pgarchive import manifest
from pgarchive.system.memory import CONTAINER, MEBIBYTE
from pgarchive.system.processors import usable_cores
from pgherd_instance.postgres import sessions
from pgherd_instance.postgres.sessions import Session

TABLESPACE_MAP = "tablespace_map"
"""A file of the manifest that the restore deletes when it relocates the tablespaces."""
MANIFEST = "backup_manifest"
_TABLES = """
    SELECT n.nspname, c.relname, c.reltuples::float8,
        pg_relation_size(c.oid) < c.relpages::bigint * current_setting('block_size')::bigint
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
    WHERE c.relkind IN ('r', 'm') AND c.relpersistence = 'p' AND c.relispopulated
    ORDER BY 1, 2"""
_EVENT_TRIGGERS = "SELECT evtname FROM pg_event_trigger WHERE evtenabled IN ('A', 'R')"
_AMCHECK_SCHEMA = """
    SELECT nspname FROM pg_extension JOIN pg_namespace n ON n.oid = extnamespace WHERE extname = 'amcheck'"""
_B_TREES = """
    SELECT c.oid, c.oid::regclass::text FROM pg_index JOIN pg_class c ON c.oid = indexrelid
    JOIN pg_am a ON a.oid = c.relam
    WHERE amname = 'btree' AND c.relkind = 'i' AND c.relpersistence <> 't' AND indisready AND indisvalid ORDER BY 1"""
MAX_OUTPUT = 600
"""Maximum number of characters kept from a tool's error output."""
JOB = 80 * MEBIBYTE
"""Memory of one session of ``pg_amcheck``."""
_OPTIONS = {
    12: "-c default_transaction_read_only=off -c role=none -c session_replication_role=replica"
    " -c session_preload_libraries= -c local_preload_libraries=",
    14: "-c idle_session_timeout=0",
    17: "-c event_triggers=off -c transaction_timeout=0",
}
"""Session settings by the first major version that has them. They override ``ALTER DATABASE … SET`` and triggers."""
_DIFFERENT_FILE = re.compile(
    r"^.*(?:checksum mismatch|in the manifest|backup manifest|manifest system).*", re.MULTILINE
)
_CORRUPT_ROW = re.compile(r'^heap table ".*", block \d+.*\n.*', re.MULTILINE)


@dataclass(frozen=True)
class Count:
    """Totals over all databases, including the catalogs."""

    tables: int
    rows: int


class Unsound(Exception):
    """The restored data differs from the data that was backed up."""


class Inconclusive(Exception):
    """A check could not be completed."""


@dataclass(frozen=True)
class _Login:
    socket: str
    superuser: str
    major: int = min(_OPTIONS)

    @property
    def options(self) -> str:
        own = (options for since, options in _OPTIONS.items() if since <= self.major)
        return " ".join((os.environ.get("PGOPTIONS", ""), *own))

    def connect(self, database: str) -> Session:
        return sessions.connect("", database, host=self.socket, user=self.superuser, options=self.options)


def compare_files(data: Path, programs: Path) -> None:
    """Verify the files before the first start. Raises Unsound, Inconclusive."""
    if not (data / MANIFEST).exists():
        return
    if (program := programs / "pg_verifybackup").exists():
        # The WAL is in the archive, and recovery will read it.
        _run([str(program), "--no-parse-wal", "--quiet", f"--ignore={TABLESPACE_MAP}", str(data)], _DIFFERENT_FILE)
        return
    for entry in manifest.read(_pieces(data / MANIFEST)):
        if entry.name == TABLESPACE_MAP:
            continue
        file = data / entry.name
        if not file.is_file() or file.stat().st_size != entry.size:
            raise Unsound(f"{entry.name} is missing, or does not have the {entry.size} bytes of the manifest")
        if entry.checksum not in (None, reduce(crc32c, _pieces(file), 0)):
            raise Unsound(f"checksum mismatch for file {entry.name}")


def _pieces(file: Path) -> Iterator[bytes]:
    with file.open("rb") as stream:
        while piece := stream.read(MEBIBYTE):
            yield piece


def examine(programs: Path, socket: str, superuser: str) -> Count:
    """Read all tables and B-trees of a restored copy, after rolling back its prepared transactions.

    Raises Unsound, Inconclusive.
    """
    jobs = max(1, min(4, usable_cores(), CONTAINER.usage().spare // JOB))
    try:
        login, databases = _prepare(_Login(socket, superuser))
        command = [str(programs / "pg_amcheck"), "--host", socket, "--username", superuser, "--jobs", str(jobs)]
        if login.major >= 14:
            _run([*command, "--all", "--install-missing", "--heapallindexed"], _CORRUPT_ROW, login.options)
        else:
            for database in databases:
                _check_b_trees(login, database)
        counts = [rows for database in databases for rows in _tables(login, database)]
    except psycopg.Error as error:
        raise Inconclusive(f"a table cannot be read: {sessions.message(error)}") from None
    return Count(len(counts), sum(counts))


def _check_b_trees(login: _Login, database: str) -> None:
    """Raise Inconclusive if an index fails its check. The server logs whether that is damage."""
    with login.connect(database) as connection:
        connection.execute("SET search_path = pg_catalog; CREATE EXTENSION IF NOT EXISTS amcheck")
        ((schema,),) = connection.execute(_AMCHECK_SCHEMA).fetchall()
        for oid, name in connection.execute(_B_TREES).fetchall():
            try:
                connection.execute(SQL("SELECT {}.bt_index_check({}::oid, true)").format(Identifier(schema), oid))
            except psycopg.Error as error:
                raise Inconclusive(f"amcheck: index {name} of database {database}: {sessions.message(error)}") from None


def _run(command: list[str], damage: re.Pattern[str], options: str = "") -> None:
    """Raise Unsound if the program fails with output that matches ``damage``, and Inconclusive for other failures."""
    variables = {**os.environ, "PGOPTIONS": options, "LANGUAGE": "en"}
    done = subprocess.run(command, env=variables, check=False, capture_output=True, text=True, errors="replace")
    if done.returncode:
        output = f"{done.stdout}\n{done.stderr}"
        found = damage.findall(output)
        complaint = " ".join((" ".join(found) or output).split())[:MAX_OUTPUT] or f"status {done.returncode}"
        raise (Unsound if found else Inconclusive)(f"{Path(command[0]).name}: {complaint}")


def _prepare(first: _Login) -> tuple[_Login, list[str]]:
    """Return the login for this server's version, and the databases to check.

    A prepared transaction would hold its locks forever.
    """
    # Patroni needs this database, but template1 may be closed or dropped.
    with first.connect("postgres") as connection:
        connection.execute("SELECT set_config(name, '0', false) FROM pg_settings WHERE name = 'idle_session_timeout'")
        login = _Login(first.socket, first.superuser, connection.info.server_version // 10000)
        databases = sessions.databases(connection)
        prepared = connection.execute("SELECT database, gid FROM pg_prepared_xacts").fetchall()
    for database, name in prepared:
        if database in databases:
            with login.connect(database) as connection:
                connection.execute(SQL("ROLLBACK PREPARED {}").format(Literal(name)))
    # These event triggers fire in our sessions and could refuse amcheck. Since 17, an option turns them off.
    for database in databases if login.major < 17 else ():
        with login.connect(database) as connection:
            for (name,) in connection.execute(_EVENT_TRIGGERS).fetchall():
                connection.execute(SQL("ALTER EVENT TRIGGER {} DISABLE").format(Identifier(name)))
    return login, databases


def _tables(login: _Login, database: str) -> Iterator[int]:
    """Yield the row count of each table. Raises Unsound if a table lacks both pages and half of its rows.

    Either alone is normal: VACUUM truncates tables, and rows may have been deleted since they were counted.
    """
    with login.connect(database) as connection:
        for schema, table, estimate, is_shorter in connection.execute(_TABLES).fetchall():
            ((rows,),) = connection.execute(SQL("SELECT count(*) FROM ONLY {}").format(Identifier(schema, table)))
            if is_shorter and rows < estimate / 2:
                raise Unsound(f"{database}: {schema}.{table} has {rows} rows, and the source counted {estimate:.0f}")
            yield rows
