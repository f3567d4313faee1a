"""Executes the steps that grant and revoke privileges, and that drop objects removed from the manifest."""

from __future__ import annotations

from collections.abc import Iterable

from psycopg import errors, sql

from pgherd.errors import DatabaseError
from pgherd.facts.databases.declared import Grant
from pgherd.plan.databases.access_steps import (
    AdmitGuests,
    AdmitToPublicSchema,
    CloseDatabase,
    DropDatabase,
    DropPrivileges,
    GrantPrivileges,
    OpenDatabase,
    PrivilegeStep,
    RevokePrivileges,
)
from pgherd.plan.databases.sql_steps import SqlStep
from pgherd.postgres import grants, statements
from pgherd.postgres.connection import Connection, execute_together, fetch
from pgherd.postgres.skipped_databases import require_checked_indexes

# Revoking privileges only updates these catalogs. A deleted row means that an object was dropped.
_DROPPED = """
SELECT coalesce(sum(pg_stat_get_xact_tuples_deleted(catalog)), 0)
  FROM unnest(ARRAY['pg_class', 'pg_proc', 'pg_type', 'pg_namespace', 'pg_largeobject_metadata']::regclass[]) catalog
"""


async def run_access_step(conn: Connection, step: SqlStep) -> None:
    """Raises TypeError for a step of another kind, psycopg.Error or DatabaseError for a refused one."""
    match step:
        case GrantPrivileges():
            await execute_together(conn, grants.grant(_place(step), step.privileges, step.creators))
        case RevokePrivileges():
            await execute_together(conn, grants.revoke(_place(step), step.privileges, step.creators, step.keeps))
        case DropPrivileges():
            await _drop_privileges(conn, step)
        case AdmitGuests():
            known = await existing_roles(conn, step.granted | step.revoked)
            recorded = step.recorded - (step.granted - known)
            await execute_together(
                conn, statements.admit_guests(step.database, step.granted & known, step.revoked & known, recorded)
            )
        case AdmitToPublicSchema():
            await admit_to_public_schema(conn, step.owner)
        case CloseDatabase():
            await conn.execute(
                sql.SQL("ALTER DATABASE {} ALLOW_CONNECTIONS false").format(sql.Identifier(step.database))
            )
        case OpenDatabase():
            await require_checked_indexes(conn, step.database)
            await conn.execute(
                sql.SQL("ALTER DATABASE {} ALLOW_CONNECTIONS true").format(sql.Identifier(step.database))
            )
        case DropDatabase():
            await conn.execute(sql.SQL("DROP DATABASE IF EXISTS {}").format(sql.Identifier(step.database)))
        case _:
            raise TypeError(f"no executor for {type(step).__name__}")


async def existing_roles(conn: Connection, names: Iterable[str]) -> frozenset[str]:
    """Return the names that are roles. One that is missing must not keep the others out, and ``public`` is none."""
    rows = await fetch(conn, "SELECT rolname FROM pg_roles WHERE rolname = ANY (%s::text[])", list(names))
    return frozenset(name for (name,) in rows)


async def admit_to_public_schema(conn: Connection, owner: str, *, alone: bool = False) -> None:
    """Let the owner create objects in the schema ``public``, if there is one. With ``alone``, PUBLIC loses that."""
    if await fetch(conn, "SELECT FROM pg_namespace WHERE nspname = 'public'"):
        await conn.execute(sql.SQL("GRANT CREATE ON SCHEMA public TO {}").format(sql.Identifier(owner)))
        if alone:
            await conn.execute("REVOKE CREATE ON SCHEMA public FROM PUBLIC")


def _place(step: PrivilegeStep) -> Grant:
    return Grant(step.database, step.role, step.schema, step.name, "", step.kind)


async def _drop_privileges(conn: Connection, step: DropPrivileges) -> None:
    """Run ``DROP OWNED``, but roll back if it dropped an object that the role acquired after planning."""
    async with conn.transaction():
        await conn.execute("SET LOCAL track_counts = on")
        try:
            await conn.execute(sql.SQL("DROP OWNED BY {}").format(sql.Identifier(step.role)))
        except errors.UndefinedObject:
            return
        ((dropped,),) = await fetch(conn, _DROPPED)
        if dropped:
            raise DatabaseError(f"{step.describe()}: the role now owns objects; the next pass reassigns them")
