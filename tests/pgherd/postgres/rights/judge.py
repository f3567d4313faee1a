"""Finds out what a login can do by trying it. It knows nothing of pgherd, and reads no privileges from the catalogs."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

import psycopg

from tests.support.servers.postgresql_server import Server

_TABLES = "SELECT tablename, schemaname FROM pg_tables WHERE tablename LIKE 'orders%' ORDER BY 1"
_ON_A_TABLE = {
    "read": "SELECT * FROM {}",
    "write": "INSERT INTO {} DEFAULT VALUES",
    "alter": "ALTER TABLE {} ADD probe int",
}
_ANYWHERE = {"monitor": "SELECT pg_ls_waldir()", "create roles": "CREATE ROLE probe"}
_DENIED = (psycopg.errors.InsufficientPrivilege, psycopg.errors.InvalidSchemaName)


class Login(NamedTuple):
    user: str
    password: str


def rights(server: Server, login: Login, databases: Iterable[str]) -> set[str]:
    """Return all that succeeds, such as ``shop: read orders1``. Nothing is changed."""
    found = set()
    for database in databases:
        try:
            conn = psycopg.connect(host=server.host, port=server.port, dbname=database, **login._asdict())
        except psycopg.OperationalError:
            continue
        with conn:
            found |= {f"{database}: {right}" for right in ("log in", *_successes(conn))}
            conn.rollback()
    return found


def _successes(conn: psycopg.Connection[Any]) -> Iterator[str]:
    tables = conn.execute(_TABLES).fetchall()
    conn.execute("SAVEPOINT start")
    for table, schema in tables:
        if _result(conn, f"SELECT to_regclass('{table}') IS NOT NULL"):
            yield f"find {table}"
        for action, statement in _ON_A_TABLE.items():
            if _result(conn, f"{statement.format(f'{schema}.{table}')}; SELECT true"):
                yield f"{action} {table}"

    yield from (action for action, statement in _ANYWHERE.items() if _result(conn, f"{statement}; SELECT true"))
    if place := _result(conn, "CREATE TABLE probe (); SELECT current_schema()"):
        yield "create beside the first table" if tables and place == tables[0][1] else "create elsewhere"


def _result(conn: psycopg.Connection[Any], statements: str) -> Any:
    """Return the value of the last statement, or None if one is denied. The effects of the previous call are undone."""
    try:
        cursor = conn.execute(f"ROLLBACK TO start; {statements}".encode())
    except _DENIED:
        return None
    while cursor.nextset():
        pass
    return cursor.fetchall()[0][0]
