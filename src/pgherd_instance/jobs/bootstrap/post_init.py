"""Creates the database objects of the Spilo contract (spec instance 1.20).

Runs after bootstrap, after each promotion and after upgrades, and is idempotent. Each database and each extension has
its own transaction, so a missing or broken extension affects only its own objects. Cluster-wide objects go into the
database of the connection. The others go into every database that allows connections, ``template1`` first, so that new
databases inherit them.

Extensions with the version in their library's name are updated first, because a new image may lack the library that
every other statement would load.

Invariant: no object is required. Patroni would discard restored data after a failure, so an object that cannot be
created is only reported, and tried again after each promotion.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from importlib import resources
from pathlib import Path

import psycopg
from psycopg import sql
from psycopg.conninfo import make_conninfo

from pgherd_instance.config.defaults import library_names
from pgherd_instance.jobs.bootstrap import fault_reports, missing_files, replacement, spilo_extensions, upgrade_objects
from pgherd_instance.postgres import gate, order_record, sessions
from pgherd_instance.postgres.sessions import Session
from pgherd_instance.replication import event_triggers
from pgherd_instance.system import supervision
from pgherd_instance.system.errors import InstanceError
from pgjobs.diverged import OWN_WORK
from pgjobs.keys import INCOMPLETE_HELPERS

logger = logging.getLogger(__name__)

# Advisory lock that serializes concurrent runs: "pgherd" in ASCII.
LOCK = 0x706768657264
_SETTINGS = {
    "application_name": "pgherd",
    "synchronous_commit": "local",
    "search_path": "pg_catalog",
    "statement_timeout": "0",
    "lock_timeout": "1min",
    "default_transaction_read_only": "off",
    "client_min_messages": "warning",
}
SETTINGS = "; ".join(f"SET {name} = '{value}'" for name, value in _SETTINGS.items())
_AS_REPLICA = {"session_replication_role": "replica"}
"""Silences the event triggers that are enabled in the default way."""
_WITHOUT_LOADER = {"timescaledb.disable_load": "on"}
"""Keeps TimescaleDB from loading its library at the first statement of a session."""
_READ_ONLY = """
SELECT datname FROM pg_database d JOIN pg_db_role_setting s ON s.setdatabase = d.oid AND s.setrole = 0
WHERE 'default_transaction_read_only=on' = ANY (s.setconfig)
"""
# Extension → SQL file with the objects that depend on it.
IN_EACH_DATABASE = {"pg_stat_statements": "statements", "pg_stat_kcache": "", "set_user": "set_user"}
# Our objects that depend on a view which the extension's update replaces. They are recreated after the update.
DROP_BEFORE_UPDATE = {
    "pg_stat_statements": (
        sql.SQL("DROP EXTENSION IF EXISTS pg_stat_kcache"),
        sql.SQL("DROP VIEW IF EXISTS metric_helpers.pg_stat_statements"),
        sql.SQL("DROP FUNCTION IF EXISTS metric_helpers.pg_stat_statements(boolean)"),
    )
}
FOREIGN_OWNERS = """
SELECT nspname, rolname FROM pg_catalog.pg_namespace JOIN pg_catalog.pg_roles AS r ON r.oid = nspowner
WHERE nspname IN ('metric_helpers', 'user_management') AND NOT rolsuper
"""
UPDATED_ONLY = ("timescaledb", "timescaledb_toolkit", "postgis")
CREATED_HERE = frozenset({*IN_EACH_DATABASE, "pg_auth_mon", "pg_cron", "file_fdw", "pg_mon"})
UPDATED_HERE = CREATED_HERE | frozenset(UPDATED_ONLY)
"""Only this module updates these extensions. Concurrent updates of one extension would block each other."""
_RANDOM = {"random_bytes": sql.SQL("pg_catalog.uuid_send(pg_catalog.gen_random_uuid())"), "random_rights": sql.SQL("")}
_RANDOM_OF_12 = {
    "random_bytes": sql.SQL("pg_catalog.pg_read_binary_file('/dev/urandom', 0, 16)"),
    "random_rights": sql.SQL("SECURITY DEFINER"),
}
"""Without an extension, PostgreSQL 12 has no function for strong random numbers."""
_DROPPED_ROLE = """
SELECT quote_ident(proargnames[1]) FROM pg_proc WHERE oid = to_regprocedure('user_management.drop_role(text)')
"""
"""Spilo and earlier releases name this parameter differently, and the setup of each fails at the other's name. So an
existing name stays, and a new function has none, which both accept."""
_NEED_PRELOADING = frozenset({"pg_auth_mon", "pg_cron", "pg_stat_kcache", "set_user"})

Stage = Callable[[str, Mapping[str, str]], Iterator[str]]
"""Works in one database, given its connection string and further settings. Yields its problems."""


@dataclass(frozen=True)
class Result:
    """By database: the extensions and libraries that the image lacks, and what could not be created or updated."""

    missing: dict[str, list[str]]
    problems: dict[str, list[str]]


def main(arguments: Sequence[str]) -> int:
    """``HUMAN_ROLE [--bootstrap] CONNSTRING-OR-DATABASE``, as Patroni passes them. Return the exit status.

    Raises InstanceError if the server cannot be used, except with ``--bootstrap``.
    """
    human_role, target = arguments[0], arguments[-1]
    conninfo = target
    if "=" not in target and "://" not in target:
        conninfo = make_conninfo(sessions.local() if supervision.patroni_file().exists() else "", dbname=target)
    create = try_all if "--bootstrap" in arguments else create_objects
    try:
        publish(create(human_role, conninfo))
        if "--bootstrap" in arguments:
            _record_order(conninfo)
    except psycopg.Error as error:
        fault_reports.report(INCOMPLETE_HELPERS, {"postgres": [sessions.message(error)]})
        raise InstanceError(f"post-init: {sessions.message(error)}") from None
    finally:
        # The new primary may need a backup, whether or not these objects exist.
        supervision.schedule_backup_check()
    return 0


def _record_order(conninfo: str) -> None:
    """Record the sort order of new data. Without a record, copies of it only take longer to admit their clients."""
    try:
        with _connect(conninfo, _WITHOUT_LOADER) as server:
            if not gate.is_closed(Path(sessions.value(server, "SHOW data_directory"))):
                order_record.begin(server)
    except (psycopg.Error, OSError) as error:
        logger.warning("cannot record the sort order: %s", error)


def run(human_role: str, conninfo: str) -> dict[str, list[str]]:
    """Create all objects, report the problems, and return :attr:`Result.missing`. Raises psycopg.Error."""
    result = create_objects(human_role, conninfo)
    fault_reports.report(INCOMPLETE_HELPERS, result.problems)
    return result.missing


def publish(result: Result) -> None:
    fault_reports.report(INCOMPLETE_HELPERS, result.problems)
    missing_files.publish(result.missing)


def try_all(human_role: str, conninfo: str) -> Result:
    """Like :func:`create_objects`, but any error is only a problem."""
    try:
        return create_objects(human_role, conninfo)
    except Exception as error:
        return Result({}, {"postgres": [str(error).strip()]})


def create_objects(human_role: str, conninfo: str) -> Result:
    """A failure in one database does not affect the others. Raises psycopg.Error if the first session fails."""
    missing: dict[str, list[str]] = {}
    with _connect(conninfo, _WITHOUT_LOADER) as lock:
        lock.execute("SELECT pg_advisory_lock(%s)", (LOCK,))
        problems = {lock.info.dbname: _script(lock, "roles", human_role)}
        databases = sorted(sessions.databases(lock), key=lambda name: name != "template1")
        quiet = _without_event_triggers(lock)
        stages: list[tuple[str, Stage]] = [
            *((name, partial(_update_libraries, missing)) for name in databases),
            (lock.info.dbname, partial(_with_connection, _cluster_wide)),
            *((name, partial(_with_connection, partial(_in_database, human_role=human_role))) for name in databases),
        ]
        for database, stage in stages:
            found = problems.setdefault(database, [])
            try:
                found.extend(stage(make_conninfo(conninfo, dbname=database), quiet.get(database, {})))
            except psycopg.Error as error:
                found.append(sessions.message(error))
        # A database may have been dropped meanwhile. After a restart this raises, so that the caller repeats the work.
        remaining = sessions.databases(lock)
    return Result(missing, {name: problems[name] for name in remaining if problems.get(name)})


def _without_event_triggers(server: Session) -> dict[str, dict[str, str]]:
    """Return the settings that silence event triggers, for each read-only database.

    An import or export makes a database read-only, and a trigger that writes to a table would fail there.
    """
    settings = dict(_AS_REPLICA)
    if server.info.server_version // 10000 >= event_triggers.LOGIN_TRIGGERS_SINCE:
        settings["event_triggers"] = "off"
    return {name: settings for (name,) in server.execute(_READ_ONLY).fetchall()}


def _options(more: Mapping[str, str]) -> str:
    return " ".join(f"-c {name}={value}" for name, value in {**_SETTINGS, **more}.items())


def _connect(conninfo: str, more: Mapping[str, str]) -> Session:
    """Connect without sending a statement."""
    return Session.connect(conninfo, client_encoding="UTF8", autocommit=True, options=_options(more))


def _with_connection(
    create: Callable[[Session], Iterator[str]], conninfo: str, quiet: Mapping[str, str]
) -> Iterator[str]:
    """Create the helpers. A user's event trigger would audit or refuse them at each promotion, as a superuser."""
    kind, options = event_triggers.QuietSession if quiet else Session, _options({**_AS_REPLICA, **quiet})
    with kind.connect(conninfo, client_encoding="UTF8", autocommit=True, options=options) as server:
        yield from create(server)


def _update_libraries(missing: dict[str, list[str]], conninfo: str, quiet: Mapping[str, str]) -> Iterator[str]:
    """Update the extensions with versioned libraries, and add what the database still lacks to ``missing``.

    TimescaleDB accepts its update only as the first statement of a session.
    """
    unloaded = {**quiet, **_WITHOUT_LOADER}
    with _connect(conninfo, unloaded) as catalog:
        spilo_extensions.drop_unavailable(catalog)
        for name in [name for name in UPDATED_ONLY if _is_outdated(catalog, name)]:
            try:
                with _connect(conninfo, quiet) as server:
                    server.execute(sql.SQL("ALTER EXTENSION {} UPDATE").format(sql.Identifier(name)))
            except psycopg.Error as error:
                yield _not_updated(name, error)
        if files := list(missing_files.find(catalog, CREATED_HERE, partial(_connect, conninfo, unloaded))):
            missing[catalog.info.dbname] = files


def _cluster_wide(server: Session) -> Iterator[str]:
    yield from _extension(server, "pg_auth_mon", "public", script="pg_auth_mon")
    if sessions.value(server, "SELECT current_setting('cron.database_name', true)") in (None, server.info.dbname):
        yield from _extension(server, "pg_cron", "pg_catalog", script="pg_cron")
    yield from _extension(server, "file_fdw", "public", script="logs")
    if _installed(server, "file_fdw"):
        create_log_tables(server, hourly="%H" in sessions.value(server, "SHOW log_filename"))


def _in_database(server: Session, human_role: str) -> Iterator[str]:
    upgrade_objects.drop_abandoned(server)
    is_ours = _owns_its_schemas(server)
    if is_ours:
        yield from _script(server, "user_management", human_role)
        yield from _script(server, "metric_helpers")
    for extension, script in IN_EACH_DATABASE.items():
        yield from _extension(server, extension, "public", script if is_ours else "")
    if _is_preloaded(server, "pg_mon"):
        yield from _extension(server, "pg_mon", "public")
    if _installed(server, "hypopg"):
        yield from _script(server, "hypopg")


def _owns_its_schemas(server: Session) -> bool:
    """Return True unless a non-superuser owns one of our schemas.

    Our functions run as superuser and call each other. The schema's owner could replace one and become superuser.
    """
    owners = server.execute(FOREIGN_OWNERS).fetchall()
    for schema, role in owners:
        logger.warning(
            "schema %s of database %s belongs to %s; helper objects skipped. To fix: ALTER SCHEMA %s RENAME TO …",
            schema, server.info.dbname, role, schema,
        )  # fmt: skip
    return not owners


def _script(server: Session, name: str, human_role: str = "") -> list[str]:
    """Run a script in one transaction, and return its problems."""
    text = resources.files(__package__).joinpath("sql", f"{name}.sql").read_text()
    # Only scripts that name the role are templates. In the others, braces are literal.
    if human_role:
        text = sql.SQL(text).format(human_role_name=sql.Literal(human_role), **_variants(server)).as_string(server)
    try:
        return replacement.run(server, text)
    except psycopg.Error as error:
        return [f"{name}: {sessions.message(error)}"]


def _variants(server: Session) -> dict[str, sql.SQL]:
    """Return the parts of the templates that depend on the database."""
    random = _RANDOM if server.info.server_version >= 130000 else _RANDOM_OF_12
    return {**random, "dropped_role": sql.SQL(sessions.value(server, _DROPPED_ROLE) or "")}


def _extension(server: Session, name: str, schema: str, script: str = "") -> Iterator[str]:
    """Create or update the extension, and run its script. Yield the problems.

    It is no problem if the image lacks the extension, or if the user has removed its library or its schema.
    """
    if not sessions.value(server, "SELECT true FROM pg_catalog.pg_available_extensions WHERE name = %s", name):
        logger.info("the extension %s is not installed; skipped in database %s", name, server.info.dbname)
        return
    try:
        statement = sql.SQL("CREATE EXTENSION IF NOT EXISTS {} SCHEMA {}")
        server.execute(statement.format(sql.Identifier(name), sql.Identifier(schema)))
    except psycopg.Error as error:
        problem = f"extension {name}: not created: {sessions.message(error)}"
        lacks_library = name in _NEED_PRELOADING and not _is_preloaded(server, name)
        if lacks_library or isinstance(error, psycopg.errors.InvalidSchemaName):
            logger.info("database %s: %s", server.info.dbname, problem)
        else:
            yield problem
        return
    yield from _update(server, name)
    if script:
        yield from _script(server, script)


def _is_preloaded(server: Session, library: str) -> bool:
    return library in library_names(sessions.value(server, "SHOW shared_preload_libraries"))


def _installed(server: Session, name: str) -> bool:
    return server.execute("SELECT 1 FROM pg_catalog.pg_extension WHERE extname = %s", (name,)).fetchone() is not None


def _is_outdated(server: Session, name: str) -> bool:
    outdated = server.execute(
        "SELECT 1 FROM pg_catalog.pg_extension JOIN pg_catalog.pg_available_extensions ON name = extname"
        " WHERE extname = %s AND default_version <> extversion",
        (name,),
    )
    return outdated.fetchone() is not None


def _update(server: Session, name: str) -> Iterator[str]:
    if not _is_outdated(server, name):
        return
    try:
        with server.transaction():
            for statement in DROP_BEFORE_UPDATE.get(name, ()):
                server.execute(statement)
            server.execute(sql.SQL("ALTER EXTENSION {} UPDATE").format(sql.Identifier(name)))
    except psycopg.Error as error:
        yield _not_updated(name, error)


def _not_updated(name: str, error: psycopg.Error) -> str:
    return f"extension {name}: not updated: {sessions.message(error)}"


def create_log_tables(server: Session, *, hourly: bool) -> None:
    """Create daily or hourly foreign tables over the CSV logs, and drop those of the other kind."""
    with server.transaction():
        server.execute(OWN_WORK)
        if not hourly:
            for day in range(8):
                _drop(server, "VIEW", "v", f"postgres_log_{day}")
        for table in _tables(not hourly):
            _drop(server, "FOREIGN TABLE", "f", table)
        for table in _tables(hourly):
            _log_table(server, table)
        if hourly:
            for day in range(8):
                parts = [f"TABLE ONLY public.postgres_log_{day}_{hour:02}" for hour in range(24)]
                view = sql.Identifier(f"postgres_log_{day}")
                server.execute(
                    sql.SQL("CREATE OR REPLACE VIEW public.{} AS {}").format(view, sql.SQL(" UNION ALL ".join(parts)))
                )
                server.execute(sql.SQL("GRANT SELECT ON public.{} TO admin").format(view))


def _tables(hourly: bool) -> Iterator[str]:
    for day in range(8):
        if hourly:
            yield from (f"postgres_log_{day}_{hour:02}" for hour in range(24))
        else:
            yield f"postgres_log_{day}"


def _drop(server: Session, kind: str, relkind: str, name: str) -> None:
    """Drop the relation only if it has this kind: a day is a view in hourly mode and a table in daily mode."""
    same_kind = "SELECT FROM pg_catalog.pg_class WHERE oid = pg_catalog.to_regclass(%s) AND relkind = %s"
    if server.execute(same_kind, (f"public.{name}", relkind)).fetchone() is not None:
        view = sql.Identifier(name.replace("postgres_log", "failed_authentication"))
        server.execute(sql.SQL("DROP VIEW IF EXISTS public.{} RESTRICT").format(view))
        server.execute(sql.SQL("DROP {} public.{} RESTRICT").format(sql.SQL(kind), sql.Identifier(name)))


def _log_table(server: Session, table: str) -> None:
    suffix = table.removeprefix("postgres_log_")
    name, view = sql.Identifier(table), sql.Identifier(f"failed_authentication_{suffix}")
    exists = server.execute("SELECT pg_catalog.to_regclass(%s)", (f"public.{table}",)).fetchone()
    if exists == (None,):
        options = sql.Literal(f"../pg_log/postgresql-{suffix.replace('_', '-')}.csv")
        create = "CREATE FOREIGN TABLE public.{} () INHERITS (public.postgres_log) SERVER pglog"
        server.execute(sql.SQL(create + " OPTIONS (filename {}, format 'csv', header 'false')").format(name, options))
    server.execute(sql.SQL("GRANT SELECT ON public.{} TO admin").format(name))
    server.execute(
        sql.SQL(
            "CREATE OR REPLACE VIEW public.{} WITH (security_barrier) AS SELECT * FROM public.{}"
            " WHERE command_tag = 'authentication' AND error_severity = 'FATAL'"
        ).format(view, name)
    )
    server.execute(sql.SQL("GRANT SELECT ON public.{} TO robot_zmon").format(view))
