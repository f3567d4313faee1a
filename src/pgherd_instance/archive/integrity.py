"""Whether a restored data directory is whole, in the words of PostgreSQL's own programs.

Three judges, because each misses something. ``pg_verifybackup`` compares all files with the checksums of the backup,
before a server has touched them; a chain of increments has none. ``pg_amcheck`` reads every page of every table and
B-tree. And each table is counted and compared with what the source's last VACUUM or ANALYZE noted in the catalogue,
which the backup carries: a table whose file is missing looks empty to all others.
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
WORDS = 600
"""Characters of a program's complaint that are kept."""


@dataclass(frozen=True)
class Count:
    """Of all databases together, catalogues included."""

    tables: int
    rows: int


class Unsound(Exception):
    """The restored data are not those that the backup was made from."""


def compare_files(data: Path, programs: Path) -> None:
    """Before the first start. Raises Unsound."""
    if (data / MANIFEST).exists():
        # The WAL lies in the archive; recovery reads it.
        _run(programs / "pg_verifybackup", "--no-parse-wal", "--quiet", str(data))


def examine(programs: Path, socket: str, superuser: str) -> Count:
    """Read all of a running server. Raises Unsound."""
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
    done = subprocess.run([str(program), *arguments], check=False, capture_output=True, text=True, errors="replace")
    if done.returncode:
        complaint = " ".join(f"{done.stdout} {done.stderr}".split())[:WORDS]
        raise Unsound(f"{program.name}: {complaint or f'status {done.returncode}'}")


def _databases(socket: str, superuser: str) -> list[str]:
    with _connect(socket, superuser, "template1") as connection:
        rows = connection.execute("SELECT datname FROM pg_database WHERE datallowconn ORDER BY 1").fetchall()
    return [str(name) for (name,) in rows]


def _tables(socket: str, superuser: str, database: str) -> Iterator[int]:
    """The number of rows of each table. Raises Unsound for one that lacks pages, and half of the rows that it had.

    Both together: VACUUM gives pages back, and rows may be deleted since it counted them.
    """
    with _connect(socket, superuser, database) as connection:
        for schema, table, noted, is_shorter in connection.execute(_TABLES).fetchall():
            row = connection.execute(SQL("SELECT count(*) FROM ONLY {}").format(Identifier(schema, table))).fetchone()
            assert row is not None
            if is_shorter and row[0] < noted / 2:
                raise Unsound(f"{database}: {schema}.{table} has {row[0]} rows, and the source counted {noted:.0f}")
            yield int(row[0])


def _connect(socket: str, superuser: str, database: str) -> psycopg.Connection[tuple[Any, ...]]:
    # A database in SQL_ASCII would give bytes for names.
    return psycopg.connect(host=socket, user=superuser, dbname=database, client_encoding="UTF8", autocommit=True)
