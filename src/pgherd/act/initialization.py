"""Runs the first SQL of a new database, and opens it (:mod:`pgherd.plan.databases.initialization`).

Invariant: all of it is one transaction. Each statement is sent alone in the extended protocol, so the server refuses a
``COMMIT`` that the splitting has missed.

The session belongs to the superuser and takes the owner's identity, because the owner may have no login. That stops
mistakes, but not an author who wants to be superuser. Such an author could also ask for that in the manifest.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, replace

import msgspec
import psycopg
from psycopg import sql

from pgherd.act.access import admit_to_public_schema
from pgherd.act.sql import SILENCE
from pgherd.api.manifest.database_options import InitSql
from pgherd.desired.databases import scripts
from pgherd.errors import DatabaseError, PgherdError, Unreachable
from pgherd.facts.databases.catalogs import CLOSED_PUBLIC_SCHEMA, INITIALIZATION, PENDING
from pgherd.kube.client import Kube
from pgherd.kube.execute import Command, execute
from pgherd.kube.resources import CONFIG_MAPS, PODS, SECRETS
from pgherd.lanes import computed
from pgherd.plan.databases.initialization import InitializeDatabase, InstallHelpers
from pgherd.postgres.connection import Address, Connection, as_pgherd_error, connect, fetch
from pgherd.postgres.statements import open_database
from pgjobs.dumps import cures
from pgjobs.dumps.adaptation import TARGET, TOLERATED, Run, Target
from pgjobs.dumps.scripts import ScriptError, Statement
from pgjobs.guests import GUESTS

TIMEOUT = 100
"""Seconds for the scripts of one database. The cluster's other changes wait meanwhile."""
LOCK = 0x706768657265
_SETTING = """
SELECT substr(setting, length(%s) + 2) FROM pg_db_role_setting s, unnest(s.setconfig) setting
 WHERE s.setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
   AND s.setrole = coalesce((SELECT oid FROM pg_roles WHERE rolname = %s), 0) AND starts_with(setting, %s || '=')
"""


@dataclass(frozen=True)
class _Script:
    name: str
    statements: Sequence[Statement]
    is_secret: bool


async def run(kube: Kube, address: Address | None, step: InstallHelpers | InitializeDatabase) -> None:
    """Raises PgherdError, after which the database is unchanged."""
    if isinstance(step, InstallHelpers):
        await _install_helpers(kube, step)
        return
    if address is None:
        raise Unreachable("no writable PostgreSQL is known")
    loaded = [await _load(kube, step.namespace, index, script) for index, script in enumerate(step.scripts)]
    try:
        async with asyncio.timeout(TIMEOUT), connect(replace(address, database=step.database), writable=True) as conn:
            await conn.execute("RESET ALL")  # the scripts expect the database's defaults; startup options stay
            await _initialize(conn, step, loaded)
    except TimeoutError:
        raise DatabaseError(f"initSql takes more than {TIMEOUT} seconds; load large data with pgherd load") from None


async def _install_helpers(kube: Kube, step: InstallHelpers) -> None:
    script = 'PGUSER=$0 exec "$PGHERD_POD_ROOT/scripts/post_init.sh" "$1" postgres'
    argv = ["sh", "-c", script, step.superuser, step.human_role]
    done = await execute(kube, PODS.at(step.namespace, step.pod), Command(argv, "postgres", timeout=TIMEOUT))
    if done.exit_code:
        complaint = done.stderr.decode("utf-8", "replace").strip().rpartition("\n")[2][:300]
        raise DatabaseError(f"post_init.sh in {step.subject} exited with {done.exit_code}: {complaint}")


async def _load(kube: Kube, namespace: str, index: int, script: InitSql) -> _Script:
    name, text = f"initSql[{index}]", script.sql
    if reference := script.config_map_key_ref:
        name += f" (key {reference.key} of ConfigMap {reference.name})"
        if config_map := await kube.find(CONFIG_MAPS.at(namespace, reference.name)):
            # kubectl puts a file that is not UTF-8 into binaryData.
            text = "\0" if reference.key in config_map.binary_data else config_map.data.get(reference.key)
    elif reference := script.secret_key_ref:
        name += f" (key {reference.key} of Secret {reference.name})"
        secret = await kube.find(SECRETS.at(namespace, reference.name))
        text = secret.data[reference.key].reveal() if secret is not None and reference.key in secret.data else None
    if text is None:
        raise PgherdError(f"{name} does not exist; create it, or change the field")
    try:
        return _Script(name, await computed(scripts.init_statements, text), script.secret_key_ref is not None)
    except ScriptError as error:
        raise PgherdError(f"{name}: {error}") from None


async def _initialize(conn: Connection, step: InitializeDatabase, loaded: Sequence[_Script]) -> None:
    is_secret = any(script.is_secret for script in loaded)
    try:
        async with conn.transaction():
            # The server may still run an earlier attempt that the operator has given up.
            await conn.execute("SELECT pg_advisory_xact_lock(%s)", (LOCK,))
            if await _setting(conn, INITIALIZATION, "") != PENDING:
                return
            search_path = await _setting(conn, "search_path", step.owner) or '"$user", public'
            await _become_owner(conn, step, is_secret=is_secret)
            for script in loaded:
                await conn.execute("SELECT pg_catalog.set_config('search_path', %s, false)", (search_path,))
                await _run_script(conn, script, step.owner, is_secret=is_secret)
    except psycopg.Error as error:
        raise _failure(error, "initSql" if loaded else step.subject, is_secret=is_secret) from None


async def _run_script(conn: Connection, script: _Script, owner: str, *, is_secret: bool) -> None:
    [(target,)] = await fetch(conn, TARGET)
    try:
        runs = await computed(scripts.runs, script.statements, msgspec.json.decode(target, type=Target))
    except ScriptError as error:
        raise PgherdError(f"{script.name}: {error}") from None
    for one in runs:
        place = f"{script.name}: line {one.statement.line}"
        try:
            await _run_statement(conn, one, owner)
        except psycopg.Error as error:
            failure = _failure(error, place, is_secret=is_secret)
            if fix := cures.in_manifest(one.statement, error.sqlstate or "", error.diag.message_primary or ""):
                failure = DatabaseError(f"{failure}. To fix: {fix}", sqlstate=error.sqlstate or "")
            raise failure from None
        if conn.info.parameter_status("session_authorization") != owner:
            raise DatabaseError(f"{place}: the scripts must run as {owner}; remove the statement")


def _failure(error: psycopg.Error, place: str, *, is_secret: bool) -> PgherdError:
    # A message can quote the statement, or data that an earlier script has written.
    if is_secret and error.sqlstate:
        return DatabaseError(f"{place}: {type(error).__name__} (SQLSTATE {error.sqlstate})")
    return as_pgherd_error(error, place)


async def _setting(conn: Connection, name: str, role: str) -> str:
    """Return a setting of a role, or without one that of the database."""
    return next((str(value) for (value,) in await fetch(conn, _SETTING, name, role, name)), "")


async def _become_owner(conn: Connection, step: InitializeDatabase, *, is_secret: bool) -> None:
    for statement in open_database(step.database, step.owner, with_sql=bool(step.scripts)):
        await conn.execute(statement)
    if conn.info.server_version // 10000 < CLOSED_PUBLIC_SCHEMA and await _setting(conn, GUESTS, ""):
        await admit_to_public_schema(conn, step.owner, alone=True)
    if is_secret:
        await conn.execute(SILENCE)
        # Errors and warnings quote values too.
        await conn.execute("SET LOCAL log_min_messages = fatal")
    # The operator's sessions fire no triggers, and so check no foreign keys.
    await conn.execute("SET LOCAL session_replication_role = origin")
    await _act_as(conn, step.owner)


async def _act_as(conn: Connection, role: str) -> None:
    await conn.execute(sql.SQL("SET LOCAL SESSION AUTHORIZATION {}").format(sql.Identifier(role)))


async def _run_statement(conn: Connection, one: Run, owner: str) -> None:
    if one.as_superuser:
        await _act_as(conn, conn.info.user)
        await _execute(conn, one)
        await _act_as(conn, owner)
    elif one.optional:
        try:
            async with conn.transaction():
                await _execute(conn, one)
        except psycopg.Error as error:
            if error.sqlstate not in TOLERATED:
                raise
    else:
        await _execute(conn, one)


async def _execute(conn: Connection, one: Run) -> None:
    if one.statement.rows is None:
        async with conn.pipeline():
            await conn.execute(one.encoded)
    else:
        async with conn.cursor().copy(one.encoded) as copy:
            await copy.write(b"".join(one.statement.rows))
