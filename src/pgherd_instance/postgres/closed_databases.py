"""Visits databases that accept no connections, so that their indexes are checked before they are opened again.

Invariant: no client gets in. The database is open only while this session logs in, and only to superusers. The record
of the sort order holds its connection limit meanwhile, so the next visit closes it after an interruption.
All functions raise psycopg.Error.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from psycopg import sql

from pgherd_instance.postgres import order_record
from pgherd_instance.postgres.sessions import Session
from pgjobs.sort_order import skipped_key

_DATABASES = """
SELECT oid, datname, datallowconn, datconnlimit FROM pg_catalog.pg_database
WHERE datname <> 'template0' AND datconnlimit <> -2
"""
"""``template0`` has no index on text that a library sorts. An interrupted DROP DATABASE leaves the limit -2."""


def closed(server: Session) -> list[int]:
    """Return the OIDs of the databases that accept no connections."""
    return [oid for oid, _, is_open, _ in server.execute(_DATABASES) if not is_open]


def names(server: Session) -> dict[int, str]:
    """Return the name of each database by its OID."""
    return {oid: name for oid, name, *_ in server.execute(_DATABASES)}


def enter(server: Session, oid: int, connect: Callable[[], Session]) -> Session:
    """Return the session of ``connect``, which logs in to this database. A closed database is closed again."""
    _, name, is_open, limit = server.execute(f"{_DATABASES} AND oid = %s", (oid,)).fetchone() or (oid, "", True, -1)
    if not is_open:
        with server.transaction():
            _note_limit(server, oid, str(limit))
            _admit(server, name, is_open=True, limit=0)
    try:
        return connect()
    finally:
        close_visited(server)


def close_visited(server: Session) -> None:
    """Close each database that :func:`enter` has opened."""
    record = order_record.read(server.execute)
    for oid, name in names(server).items():
        if record and (limit := record.digests.get(skipped_key(oid))):
            with server.transaction():
                _admit(server, name, is_open=False, limit=int(limit))
                _note_limit(server, oid, "")


def _admit(server: Session, name: str, *, is_open: bool, limit: int) -> None:
    statement = sql.SQL("ALTER DATABASE {} ALLOW_CONNECTIONS {} CONNECTION LIMIT {}")
    server.execute(statement.format(sql.Identifier(name), is_open, limit))


def _note_limit(server: Session, oid: int, limit: str) -> None:
    record = order_record.read(server.execute) or order_record.MIXED
    order_record.write(server, replace(record, digests={**record.digests, skipped_key(oid): limit}))
