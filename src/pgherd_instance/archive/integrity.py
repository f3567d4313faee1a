"""Integrity checks of a restored data directory.

There are three checks, because each one misses something:

* ``pg_verifybackup`` compares all files with the backup's checksums before a server touches them. A chain of
  incremental backups has no such checksums.
* ``pg_amcheck`` reads every page of every table and B-tree.
* Each table's rows are counted and compared with the estimate that the last VACUUM or ANALYZE left in the catalog. To
  the other checks, a table with a missing file looks empty.
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg
from psycopg.sql import SQL, Identifier

MANIFEST = "backup_manifest"
_TABLES = """
    SELECT n.nspname, c.relname, c.reltuples::float8,
        pg_relation_size(c.oid) < c.relpages::bigint * current_setting('block_size')::bigint
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
    WHERE c.relkind IN ('r', 'm') AND c.relpersistence = 'p'
    ORDER BY 1, 2"""
MAX_OUTPUT = 600
"""Maximum number of characters kept from a tool's error output."""


@dataclass(frozen=True)
class Count:
    """Totals over all databases, including the catalogs."""

    tables: int
    rows: int


class Unsound(Exception):
    """The restored data differs from the data that was backed up."""


def compare_files(data: Path, programs: Path) -> None:
    """Verify the files before the first start. Raises Unsound."""
    if (data / MANIFEST).exists():
        # The WAL is in the archive, and recovery will read it.
        _run(programs / "pg_verifybackup", "--no-parse-wal", "--quiet", str(data))


def examine(programs: Path, socket: str, superuser: str) -> Count:
    """Read all tables and B-trees of a running server. Raises Unsound."""
    connection = ("--host", socket, "--username", superuser)
    jobs = str(min(4, os.cpu_count() or 1))
    _run(programs / "pg_amcheck", *connection, "--all", "--install-missing", "--heapallindexed", "--jobs", jobs)
    try:
        databases = _databases(socket, superuser)
        counts = [rows for database in databases for rows in _tables(socket, superuser, database)]
    except psycopg.Error as error:
        raise Unsound(f"a table cannot be read: {error}") from None
    return Count(len(counts), sum(counts))


def _run(program: Path, *arguments: str) -> None:
    # pg_amcheck installs its extension, also in a database that is read-only by default, such as an import's target.
    variables = {**os.environ, "PGOPTIONS": f"{os.environ.get('PGOPTIONS', '')} -c default_transaction_read_only=off"}
    command = [str(program), *arguments]
    done = subprocess.run(command, env=variables, check=False, capture_output=True, text=True, errors="replace")
    if done.returncode:
        complaint = " ".join(f"{done.stdout} {done.stderr}".split())[:MAX_OUTPUT]
        raise Unsound(f"{program.name}: {complaint or f'status {done.returncode}'}")


def _databases(socket: str, superuser: str) -> list[str]:
    with _connect(socket, superuser, "template1") as connection:
        rows = connection.execute("SELECT datname FROM pg_database WHERE datallowconn ORDER BY 1").fetchall()
    return [str(name) for (name,) in rows]


def _tables(socket: str, superuser: str, database: str) -> Iterator[int]:
    """Yield the row count of each table. Raises Unsound if a table lacks both pages and half of its rows.

    Either alone is normal: VACUUM truncates tables, and rows may have been deleted since they were counted.
    """
    with _connect(socket, superuser, database) as connection:
        for schema, table, estimate, is_shorter in connection.execute(_TABLES).fetchall():
            row = connection.execute(SQL("SELECT count(*) FROM ONLY {}").format(Identifier(schema, table))).fetchone()
            assert row is not None
            if is_shorter and row[0] < estimate / 2:
                raise Unsound(f"{database}: {schema}.{table} has {row[0]} rows, and the source counted {estimate:.0f}")
            yield int(row[0])


def _connect(socket: str, superuser: str, database: str) -> psycopg.Connection[tuple[Any, ...]]:
    # Without an encoding, a SQL_ASCII database would return names as bytes.
    return psycopg.connect(host=socket, user=superuser, dbname=database, client_encoding="UTF8", autocommit=True)
