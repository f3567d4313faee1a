"""Cleanup that works with every major version."""

from __future__ import annotations

from typing import Any

from psycopg import AsyncConnection, sql


async def drop_database(conn: AsyncConnection[Any], name: str) -> None:
    """End the database's sessions and drop it. PostgreSQL 12 lacks ``WITH (FORCE)``."""
    await conn.execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = %s", (name,))
    await conn.execute(sql.SQL("DROP DATABASE {}").format(sql.Identifier(name)))
