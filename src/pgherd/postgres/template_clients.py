"""Names the clients in ``template1``, which keep PostgreSQL from copying it for a new database."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from psycopg import errors

from pgherd.errors import DatabaseError
from pgherd.postgres.connection import Connection, fetch

_CLIENTS = """
SELECT DISTINCT usename::text, application_name, coalesce(host(client_addr), 'the pod') FROM pg_stat_activity
WHERE datname = 'template1' AND backend_type = 'client backend' ORDER BY 1, 2, 3 LIMIT 3
"""
_END = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = 'template1'"


@asynccontextmanager
async def naming_template_clients(conn: Connection, subject: str) -> AsyncIterator[None]:
    """Turn the refusal of a ``CREATE DATABASE`` in this block into a DatabaseError with the clients and the fix."""
    try:
        yield
    except errors.ObjectInUse as refusal:
        clients = [_described(*row) for row in await fetch(conn, _CLIENTS)]
        if not clients or "template1" not in (refusal.diag.message_primary or ""):
            raise
        problem = f"template1 cannot be copied while a client is in it: {', '.join(clients)}"
        fix = f"let it connect to another database, or run: {_END}"
        raise DatabaseError(f"{subject}: {problem}. To fix: {fix}", sqlstate=refusal.sqlstate or "") from None


def _described(user: str, application: str, address: str) -> str:
    return f"{user} from {address} ({application})" if application else f"{user} from {address}"
