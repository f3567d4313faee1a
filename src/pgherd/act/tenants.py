"""Executes the steps of one tenant. Each SQL step first confirms that the role and the database are that tenant's."""

from __future__ import annotations

import secrets

import psycopg
from psycopg import errors, sql

from pgherd.act import objects
from pgherd.act.sql import run_sql_step
from pgherd.errors import DatabaseError
from pgherd.facts.databases.catalogs import SEARCH_PATH
from pgherd.facts.databases.ownership import TenantRecord
from pgherd.kube.client import Kube
from pgherd.kube.resources import SECRETS
from pgherd.plan.databases.sql_steps import SqlStep
from pgherd.plan.steps import Delete
from pgherd.plan.tenants.steps import (
    AdoptLogin,
    CreateClosedDatabase,
    CreateLogin,
    DropBranch,
    EnableLogin,
    MoveExpiry,
    OpenPrivately,
    SharedStep,
    TakeSpare,
    TenantStep,
    WriteSecret,
)
from pgherd.postgres import statements
from pgherd.postgres.connection import Connection, as_pgherd_error, execute_together, fetch
from pgherd.postgres.ownership import read_ownership
from pgherd.postgres.skipped_databases import require_checked_indexes

_BAD_LOCALE = (errors.WrongObjectType, errors.InvalidParameterValue, errors.UndefinedObject, errors.SyntaxError)
_END_SESSIONS = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = %s"
_IS_TEMPLATE = "SELECT FROM pg_database WHERE datname = %s AND datistemplate"


async def run_tenant_step(kube: Kube, conn: Connection, record: TenantRecord, step: TenantStep) -> None:
    """Run one step. Raises PgherdError."""
    match step:
        case WriteSecret(version=""):
            await kube.create(SECRETS, step.manifest)
        case WriteSecret():
            await kube.patch(SECRETS.of(step.manifest), step.manifest, version=step.version)
        case Delete():
            await objects.delete(kube, step)
        case _:
            try:
                await _confirm(conn, record, step)
                await _run(conn, record, step)
            except psycopg.Error as caught:
                raise as_pgherd_error(caught, step.describe()) from None


async def _confirm(conn: Connection, record: TenantRecord, step: SharedStep | SqlStep) -> None:
    present = await read_ownership(conn, record.role, record.database)
    if isinstance(step, CreateLogin | TakeSpare):
        is_as_planned = record.database not in present.databases  # PostgreSQL refuses an existing role
    elif isinstance(step, AdoptLogin):
        is_as_planned = present.has_data(record) and present.roles.get(record.role) == step.seen
    else:
        is_as_planned = present.confirms(record)
    if not is_as_planned:
        raise DatabaseError(f"{step.describe()}: role {record.role} or database {record.database} has another owner")


async def _run(conn: Connection, record: TenantRecord, step: SharedStep | SqlStep) -> None:
    role, database = sql.Identifier(record.role), sql.Identifier(record.database)
    write_record = sql.SQL("COMMENT ON ROLE {} IS {}").format(role, record.comment)
    match step:
        case CreateLogin():
            await execute_together(conn, [statements.create_role(record.role, ("LOGIN",), None), write_record])
        case AdoptLogin():
            # Before PostgreSQL 16, an owner with NOINHERIT lacks the privileges of pg_database_owner.
            changes = [statements.alter_role(record.role, ("INHERIT",), None), write_record]
            if step.search_path:
                changes.append(statements.set_role_setting(record.role, SEARCH_PATH, step.search_path))
            await execute_together(conn, changes)
        case TakeSpare():
            rename = sql.SQL("ALTER DATABASE {} RENAME TO {}").format(sql.Identifier(step.spare), database)
            await execute_together(conn, [rename, statements.rename_role(step.spare, record.role), write_record])
        case MoveExpiry():
            await conn.execute(write_record)
        case DropBranch():
            await drop_with_role(conn, record.database, record.role)
        case EnableLogin():
            enable = sql.SQL("ALTER ROLE {} LOGIN VALID UNTIL 'infinity' CONNECTION LIMIT {}")
            await conn.execute(enable.format(role, step.connection_limit))
        case CreateClosedDatabase():
            await _create_database(conn, record, step)
        case OpenPrivately():
            await require_checked_indexes(conn, record.database)
            guests = sql.SQL(", ").join(map(sql.Identifier, step.guests))
            revoke = sql.SQL("REVOKE ALL ON DATABASE {} FROM PUBLIC").format(database)
            grant = sql.SQL("GRANT CONNECT ON DATABASE {} TO {}").format(database, guests)
            allow = sql.SQL("ALTER DATABASE {} ALLOW_CONNECTIONS true CONNECTION LIMIT {}")
            await execute_together(conn, [revoke, grant, allow.format(database, step.connection_limit)])
        case _:
            await run_sql_step(conn, step)


async def drop_with_role(conn: Connection, database: str, role: str) -> None:
    """Drop a disposable database, whatever its clients do, and then the role with its record. Raises psycopg.Error."""
    name, owner = sql.Identifier(database), sql.Identifier(role)
    await fetch(conn, _END_SESSIONS, role)  # one of them may have locked the role
    await conn.execute(statements.alter_role(role, ("NOLOGIN",), None))
    if await fetch(conn, _IS_TEMPLATE, database):  # its owner can set this, and it prevents the drop
        await conn.execute(sql.SQL("ALTER DATABASE {} IS_TEMPLATE false").format(name))
    await conn.execute(sql.SQL("DROP DATABASE IF EXISTS {} (FORCE)").format(name))
    try:
        await execute_together(conn, [sql.SQL("DROP OWNED BY {}").format(owner), statements.drop_role(role)])
    except errors.DependentObjectsStillExist:
        # Each tenant can grant privileges to any role. That must not keep the name, or block a template.
        rename = statements.rename_role(role, f"pgherd_dropped_{secrets.token_hex(6)}")
        forget = sql.SQL("COMMENT ON ROLE {} IS NULL").format(owner)
        await execute_together(conn, [forget, statements.drop_password(role), rename])


async def _create_database(conn: Connection, record: TenantRecord, step: CreateClosedDatabase) -> None:
    major = conn.info.server_version // 10000
    if step.locale.icu and major >= 16:
        await conn.execute("SET icu_validation_level = error")
    try:
        await conn.execute(statements.create_draft_database(record.database, step.locale, major, tenant=record.role))
    except _BAD_LOCALE as bad:
        fix = "in this object's spec, choose a locale of the image that fits the encoding, such as C"
        raise DatabaseError(f"{step.describe()}: {bad.diag.message_primary}. To fix: {fix}") from None
