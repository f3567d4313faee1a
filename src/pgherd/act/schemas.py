"""Executes schema, privilege and extension steps. Each is transactional and idempotent."""

from __future__ import annotations

from psycopg import errors

from pgherd.act.extensions import create_extension, update_extension
from pgherd.facts.databases.schemas import Creator, Kind
from pgherd.plan.databases.schema_steps import (
    AlterDefaultPrivileges,
    AlterSchemaOwner,
    CreateExtension,
    CreateSchema,
    GrantOnSchema,
    MoveExtension,
    UpdateExtension,
)
from pgherd.plan.databases.sql_steps import ContentStep
from pgherd.postgres import schema_statements as statements
from pgherd.postgres.connection import Connection, execute_together, fetch


async def run_schema_step(conn: Connection, step: ContentStep) -> None:
    """Raises TypeError for a step of another kind, psycopg.Error for a refused statement."""
    match step:
        case CreateSchema():
            await _create_schema(conn, step)
        case AlterSchemaOwner():
            await execute_together(conn, statements.alter_schema_owner(step.schema, step.owner, step.previous))
        case GrantOnSchema():
            grants = (statements.grant_on_schema(step.schema, role, (word,)) for role, word in step.granted)
            await execute_together(conn, grants)
        case AlterDefaultPrivileges():
            await _alter_default_privileges(conn, step)
        case CreateExtension():
            await create_extension(conn, step)
        case MoveExtension():
            await conn.execute(statements.move_extension(step.extension, step.schema))
        case UpdateExtension():
            await update_extension(conn, step)
        case _:
            raise TypeError(f"no executor for {type(step).__name__}")


async def _create_schema(conn: Connection, step: CreateSchema) -> None:
    try:
        await conn.execute(statements.create_schema(step.schema, step.owner))
    except errors.DuplicateSchema:
        await execute_together(conn, statements.alter_schema_owner(step.schema, step.owner, ""))


async def _alter_default_privileges(conn: Connection, step: AlterDefaultPrivileges) -> None:
    """Set default privileges and grant them on existing objects.

    Objects are listed again after the commit, to catch those created by concurrent transactions that did not see the
    new defaults.
    """
    defaults = statements.alter_default_privileges(Creator(step.creator, step.schema), step.granted)
    await execute_together(conn, [*await _grants_on_objects(conn, step), *defaults])
    if late := await _grants_on_objects(conn, step):
        await execute_together(conn, late)


async def _grants_on_objects(conn: Connection, step: AlterDefaultPrivileges) -> list[bytes]:
    made = await fetch(conn, statements.MADE_BY, step.creator, step.schema, step.schema)
    objects = {Kind(kind): str(names).encode() for kind, names in made}
    return list(statements.grant_on_objects(objects, step.granted))
