"""Executes SQL steps on one connection.

Each step is one idempotent transaction: an existing object is altered instead of created. A failed step blocks only the
steps that depend on it (spec lifecycle 4.6). A lost connection blocks all.

Statements that contain a password verifier are kept out of server logs and statistics. A verifier allows offline
guessing, and an MD5 verifier allows logging in.
"""

from __future__ import annotations

import hashlib
import math
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass

import psycopg
from psycopg import errors, sql

from pgherd.act.access import existing_roles, run_access_step
from pgherd.act.outcome import Failure, LeftOut
from pgherd.act.schemas import run_schema_step
from pgherd.errors import DatabaseError
from pgherd.facts.secret import Secret
from pgherd.plan.databases.schema_steps import AlterDefaultPrivileges, ExtensionStep, SchemaStep
from pgherd.plan.databases.sql_steps import (
    AlterDatabaseOwner,
    AlterPublication,
    AlterRole,
    CopyLimits,
    CreateDatabase,
    CreatePublication,
    CreateRole,
    DropPassword,
    DropPublication,
    DropRole,
    GiveLogin,
    GrantMembership,
    HandOver,
    InstallLookup,
    ResetRoleSetting,
    RestoreLogin,
    RetireLogin,
    RevokeMembership,
    RoleStep,
    SetInheritance,
    SetRoleSetting,
    SetSearchPath,
    SqlStep,
)
from pgherd.postgres import statements
from pgherd.postgres.connection import Connection, as_pgherd_error, execute_together, fetch
from pgherd.postgres.ownership import read_ownership
from pgherd.postgres.passwords import DEFAULT_ITERATIONS, make_verifier
from pgherd.postgres.template_clients import naming_template_clients

# log_statement logs before, log_min_duration_statement after, log_min_error_statement on failure. The settings of the
# two extensions are accepted by a server without them as well. PostgreSQL 12 lacks log_min_duration_sample.
_QUIET = {
    "log_statement": "none",
    "log_min_duration_statement": "-1",
    "log_min_duration_sample": "-1",
    "log_transaction_sample_rate": "0",
    "log_min_error_statement": "panic",
    "pg_stat_statements.track_utility": "off",
    "pgaudit.log": "none",
}
SILENCE = sql.SQL(
    "SELECT set_config(name, value, true) FROM (VALUES {}) AS quiet (name, value)"
    " WHERE strpos(name, '.') > 0 OR current_setting(name, true) IS NOT NULL"
).format(sql.SQL(", ").join(sql.SQL("({}, {})").format(name, value) for name, value in _QUIET.items()))

_GRANTORS = """
SELECT pg_get_userbyid(grantor) FROM pg_auth_members WHERE pg_get_userbyid(roleid) = %s AND pg_get_userbyid(member) = %s
"""

_BRIEF_WAIT = sql.SQL("SELECT set_config('lock_timeout', '500ms', true)")
"""A hand-over locks tables that are in use. Clients queue behind it, and after a second would lose a deadlock."""

NEXT_PASS = "the next pass"


@dataclass
class TimeSlice:
    """The time for the steps of one pass. It begins with the first success, so that slow failures starve no step."""

    seconds: float = 45.0
    begun: float | None = None

    def note_success(self) -> None:
        if self.begun is None:
            self.begun = time.monotonic()

    @property
    def is_over(self) -> bool:
        return self.begun is not None and time.monotonic() >= self.begun + self.seconds


async def run_sql_steps(
    conn: Connection,
    steps: Iterable[SqlStep],
    missing: Iterable[str] = (),
    starting: Callable[[SqlStep], None] = lambda step: None,
    time_slice: TimeSlice | None = None,
) -> tuple[Failure | LeftOut, ...]:
    """Run the steps in order and return those that were not carried out, with the reason.

    ``missing`` are subjects that could not be created before; ``starting`` is told of each step that is tried. Steps
    after the end of ``time_slice`` are left out. Raises Unreachable when the connection is lost.
    """
    undone: list[Failure | LeftOut] = []
    uncreated, time_slice = set(missing), time_slice or TimeSlice(math.inf)
    for step in steps:
        if time_slice.is_over:
            undone.append(LeftOut(step, NEXT_PASS))
            continue
        if lacks := sorted(step.needs & uncreated):
            undone.append(LeftOut(step, ", ".join(lacks)))
            uncreated.add(step.creates)
            continue
        starting(step)
        try:
            await run_sql_step(conn, step)
        except DatabaseError as refused:
            undone.append(Failure(step, refused))
            uncreated.add(step.creates)
        else:
            time_slice.note_success()
    return tuple(undone)


async def run_sql_step(conn: Connection, step: SqlStep) -> None:
    """Run one step; running it again changes nothing. Raises DatabaseError or Unreachable."""
    try:
        await _run(conn, step)
    except psycopg.Error as caught:
        raise as_pgherd_error(caught, step.describe()) from None


async def _run_role_step(conn: Connection, step: RoleStep) -> None:
    match step:
        case CreateRole():
            await _create_role(conn, step)
        case AlterRole():
            verifier = await _verifier(conn, step)
            await _execute(conn, statements.alter_role(step.role, step.flags, verifier), silent=verifier is not None)
        case DropPassword():
            await _execute(conn, statements.drop_password(step.role))
        case GrantMembership():
            await _execute(conn, statements.grant_membership(step.group, step.role, admin=step.admin))
        case RevokeMembership():
            await _revoke_membership(conn, step)
        case SetInheritance():
            await _set_inheritance(conn, step)
        case CopyLimits():
            await execute_together(conn, statements.copy_limits(step))
        case SetRoleSetting():
            await _execute(conn, statements.set_role_setting(step.role, step.setting, step.value, step.database))
        case SetSearchPath():
            await execute_together(conn, statements.set_search_path(step.role, step.database, step.path))
        case ResetRoleSetting():
            await _execute(conn, statements.reset_role_setting(step.role, step.setting))
        case HandOver():
            await _hand_over(conn, step)
        case DropRole():
            await _execute(conn, statements.drop_role(step.role))
        case GiveLogin():
            await _give_login(conn, step)
        case RetireLogin():
            await _retire_login(conn, step)
        case RestoreLogin():
            await execute_together(conn, statements.restore_login(step.present, step.role))
        case _:
            await run_access_step(conn, step)


async def _run(conn: Connection, step: SqlStep) -> None:
    match step:
        case RoleStep():
            await _run_role_step(conn, step)
        case CreateDatabase() if step.is_closed or step.guests is not None:
            async with naming_template_clients(conn, step.describe()):
                await _create_closed_database(conn, step)
        case CreateDatabase():
            async with naming_template_clients(conn, step.describe()):
                await _create_database(conn, step)
        case AlterDatabaseOwner():
            await _execute(conn, statements.alter_database_owner(step.database, step.owner))
        case InstallLookup():
            closed = statements.close_schema(step.schema, step.intruders)
            await execute_together(
                conn,
                [*closed, *statements.install_lookup(step.schema, step.role, step.source, recreate=step.drop_first)],
            )
        case CreatePublication():
            await _create_publication(conn, step)
        case AlterPublication():
            await execute_together(conn, statements.alter_publication(step.name, step.tables))
        case DropPublication():
            await _execute(conn, statements.drop_publication(step.name))
        case SchemaStep() | AlterDefaultPrivileges() | ExtensionStep():
            await run_schema_step(conn, step)
        case _:
            await run_access_step(conn, step)


async def _create_role(conn: Connection, step: CreateRole) -> None:
    verifier = await _verifier(conn, step)
    silent = verifier is not None
    try:
        await _execute(conn, statements.create_role(step.role, step.flags, verifier), silent=silent)
    except errors.DuplicateObject:
        await _spare_tenant(conn, step, step.role)
        await _execute(conn, statements.alter_role(step.role, step.flags, verifier), silent=silent)


async def _spare_tenant(conn: Connection, step: SqlStep, role: str) -> None:
    """Raise DatabaseError if a tenant has taken the name since the plan was made."""
    if records := (await read_ownership(conn, role)).records:
        raise DatabaseError(f"{step.describe()}: it belongs to PostgresDatabase {records[0].owner}; use another name")


async def _revoke_membership(conn: Connection, step: RevokeMembership) -> None:
    """Revoke each grant. Since PostgreSQL 16, a plain ``REVOKE`` leaves those of other grantors."""
    async with conn.transaction():
        for (grantor,) in await fetch(conn, _GRANTORS, step.group, step.role):
            await conn.execute(statements.revoke_grant(step.group, step.role, grantor, admin=step.admin))


async def _set_inheritance(conn: Connection, step: SetInheritance) -> None:
    async with conn.transaction():
        for (grantor,) in await fetch(conn, _GRANTORS, step.group, step.role):
            await conn.execute(statements.set_inheritance(step.group, step.role, grantor, inherits=step.inherits))


async def _hand_over(conn: Connection, step: HandOver) -> None:
    try:
        await execute_together(conn, [_BRIEF_WAIT, statements.reassign_owned(step.role, step.heir)])
    except errors.LockNotAvailable as locked:
        problem = "a transaction uses one of its tables. It is tried again; if this lasts, end that transaction"
        raise DatabaseError(f"{step.describe()}: {problem}", sqlstate=locked.sqlstate or "") from None


async def _give_login(conn: Connection, step: GiveLogin) -> None:
    async with conn.transaction():
        await conn.execute(SILENCE)
        known = await fetch(conn, "SELECT FROM pg_roles WHERE rolname = %s", step.role)
        for command in statements.give_login(step, exists=bool(known)):
            await conn.execute(command)


async def _retire_login(conn: Connection, step: RetireLogin) -> None:
    """Commit the end of the login first, because it must not depend on the new name."""
    await execute_together(conn, statements.retire_login(step.role, step.left_at))
    if step.name != step.role:
        with suppress(errors.DuplicateObject):
            await _execute(conn, statements.rename_role(step.role, step.name))


async def _create_database(conn: Connection, step: CreateDatabase) -> None:
    try:
        await conn.execute(statements.create_database(step.database, step.owner))
    except errors.DuplicateDatabase:
        for existing in (await read_ownership(conn, step.database)).databases.values():
            await _spare_tenant(conn, step, existing.owner)
        await _execute(conn, statements.alter_database_owner(step.database, step.owner))


async def _create_closed_database(conn: Connection, step: CreateDatabase) -> None:
    """Create it under another name, so that it appears with its privileges and its records in one transaction."""
    draft = f"pgherd_new_{hashlib.sha256(step.database.encode()).hexdigest()[:16]}"
    await conn.execute(statements.drop_draft_database(draft))
    major = conn.info.server_version // 10000
    if step.locale.icu and major >= 16:
        # Otherwise an unknown language is only a warning, and the database keeps it forever.
        await conn.execute("SET icu_validation_level = error")
    try:
        await conn.execute(statements.create_draft_database(draft, step.locale, major))
    except (
        errors.WrongObjectType,
        errors.InvalidParameterValue,
        errors.FeatureNotSupported,
        errors.SyntaxError,
    ) as bad:
        fix = f"choose a locale of the image that fits the encoding, such as C, in spec.databaseOptions.{step.database}"
        problem = f"{step.describe()}: {bad.diag.message_primary}. To fix: {fix}"
        raise DatabaseError(problem, sqlstate=bad.sqlstate or "") from None
    if step.is_closed:
        changes = list(statements.name_draft_database(draft, step.database))
    else:
        changes = list(statements.release_draft_database(draft, step.database, step.owner))
    if step.guests is not None:
        guests = await existing_roles(conn, step.guests)
        changes += [
            statements.close_to_public(step.database),
            *statements.admit_guests(step.database, guests, (), guests),
        ]
    try:
        await execute_together(conn, changes)
    except errors.DuplicateDatabase:
        await conn.execute(statements.drop_draft_database(draft))


async def _create_publication(conn: Connection, step: CreatePublication) -> None:
    try:
        await _execute(conn, statements.create_publication(step.name, step.tables))
    except errors.DuplicateObject:
        await execute_together(conn, statements.alter_publication(step.name, step.tables))


async def _verifier(conn: Connection, step: CreateRole | AlterRole) -> Secret | None:
    if step.password is None:
        return None
    iterations = int(conn.info.parameter_status("scram_iterations") or DEFAULT_ITERATIONS)
    return await make_verifier(step.role, step.password, step.method, iterations)


async def _execute(conn: Connection, statement: sql.Composed, *, silent: bool = False) -> None:
    """Execute one statement in one round trip. ``silent`` keeps it out of the server's logs."""
    if not silent:
        await conn.execute(statement)
        return
    await execute_together(conn, [SILENCE, statement])
