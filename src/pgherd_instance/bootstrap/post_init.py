"""Creates the database objects of the Spilo contract (spec instance 1.20).

Runs after bootstrap, after each promotion and after upgrades, and is idempotent. Each database and each extension has
its own transaction, so a missing or broken extension affects only its own objects. Cluster-wide objects go into the
database of the connection. The others go into every database that allows connections, ``template1`` first, so that new
databases inherit them.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Sequence
from importlib import resources

import psycopg
from psycopg import sql
from psycopg.conninfo import make_conninfo

from pgherd_instance.errors import InstanceError
from pgherd_instance.logical_upgrade import publisher, subscriber
from pgherd_instance.main import backup_timer

logger = logging.getLogger(__name__)

# Advisory lock that serializes concurrent runs: "pgherd" in ASCII.
LOCK = 0x706768657264
SETTINGS = (
    "SET synchronous_commit = 'local'; SET search_path = pg_catalog; SET statement_timeout = 0;"
    "SET lock_timeout = '1min'; SET default_transaction_read_only = off; SET client_min_messages = warning"
)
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
Connection = psycopg.Connection[tuple[object, ...]]


def main(arguments: Sequence[str]) -> int:
    """``HUMAN_ROLE CONNSTRING-OR-DATABASE``, as Patroni passes them. Return the exit status."""
    human_role, target = arguments[0], arguments[-1]
    conninfo = target if "=" in target or "://" in target else make_conninfo(dbname=target)
    try:
        run(human_role, conninfo)
    except psycopg.Error as error:
        raise InstanceError(f"post-init: {_message(error)}") from None
    finally:
        # The new primary may need a backup, whether or not these objects exist.
        backup_timer.wake()
    return 0


def run(human_role: str, conninfo: str) -> None:
    """Create all objects. A failure in one database does not affect the others.

    Raises psycopg.Error or InstanceError if an object that needs no extension cannot be created.
    """
    failed = []
    with _connect(conninfo) as server:
        server.execute("SELECT pg_catalog.pg_advisory_lock(%s)", (LOCK,))
        _cluster_wide(server, human_role)
        databases = server.execute(
            "SELECT datname FROM pg_catalog.pg_database WHERE datallowconn ORDER BY datname <> 'template1', datname"
        ).fetchall()
        for (database,) in databases:
            try:
                with _connect(make_conninfo(conninfo, dbname=str(database))) as database_connection:
                    _in_database(database_connection, human_role)
            except psycopg.Error as error:
                failed.append(f"{database}: {_message(error)}")
    if failed:
        raise InstanceError(f"post-init: incomplete in database {'; '.join(failed)}")


def _connect(conninfo: str) -> Connection:
    server = psycopg.connect(conninfo, autocommit=True)
    server.execute(SETTINGS)
    return server


def _cluster_wide(server: Connection, human_role: str) -> None:
    with server.transaction():
        _script(server, "roles", human_role)
    if _extension(server, "pg_auth_mon", "public"):
        _dependent(server, "pg_auth_mon")
    if _extension(server, "pg_cron", "pg_catalog"):
        _dependent(server, "pg_cron")
    if _extension(server, "file_fdw", "public"):
        _dependent(server, "logs")
        row = server.execute("SHOW log_filename").fetchone()
        make_log_tables(server, hourly=row is not None and "%H" in str(row[0]))


def _in_database(server: Connection, human_role: str) -> None:
    publisher.forget_abandoned(server)
    subscriber.forget(server)
    for extension in UPDATED_ONLY:
        _update(server, extension)
    is_ours = _owns_its_schemas(server)
    if is_ours:
        with server.transaction():
            _script(server, "user_management", human_role)
            _script(server, "metric_helpers")
    for extension, script in IN_EACH_DATABASE.items():
        if _extension(server, extension, "public") and script and is_ours:
            _dependent(server, script)
    if _monitored(server):
        _extension(server, "pg_mon", "public")
    if _installed(server, "hypopg"):
        _dependent(server, "hypopg")


def _owns_its_schemas(server: Connection) -> bool:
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


def _script(server: Connection, name: str, human_role: str = "") -> None:
    text = resources.files(__package__).joinpath("sql", f"{name}.sql").read_text()
    # Only scripts that name the role are templates. In the others, braces are literal.
    statement = sql.SQL(text)
    server.execute(statement.format(human_role_name=sql.Literal(human_role)) if human_role else statement)


def _dependent(server: Connection, name: str) -> None:
    """Create the objects that depend on an extension. An unexpected version must not stop the bootstrap."""
    try:
        with server.transaction():
            _script(server, name)
    except psycopg.Error as error:
        logger.warning("%s: skipped in database %s: %s", name, server.info.dbname, _message(error))


def _extension(server: Connection, name: str, schema: str) -> bool:
    """Create or update the extension. If it is unavailable or cannot be created, log this and return False."""
    available = server.execute("SELECT 1 FROM pg_catalog.pg_available_extensions WHERE name = %s", (name,)).fetchone()
    if available is None:
        logger.info("the extension %s is not installed; skipped in database %s", name, server.info.dbname)
        return False
    try:
        with server.transaction():
            statement = sql.SQL("CREATE EXTENSION IF NOT EXISTS {} SCHEMA {}")
            server.execute(statement.format(sql.Identifier(name), sql.Identifier(schema)))
    except psycopg.Error as error:
        logger.warning("the extension %s: skipped in database %s: %s", name, server.info.dbname, _message(error))
        return False
    _update(server, name)
    return True


def _installed(server: Connection, name: str) -> bool:
    return server.execute("SELECT 1 FROM pg_catalog.pg_extension WHERE extname = %s", (name,)).fetchone() is not None


def _update(server: Connection, name: str) -> None:
    outdated = server.execute(
        "SELECT 1 FROM pg_catalog.pg_extension JOIN pg_catalog.pg_available_extensions ON name = extname"
        " WHERE extname = %s AND default_version <> extversion",
        (name,),
    ).fetchone()
    if outdated is None:
        return
    try:
        with server.transaction():
            for statement in DROP_BEFORE_UPDATE.get(name, ()):
                server.execute(statement)
            server.execute(sql.SQL("ALTER EXTENSION {} UPDATE").format(sql.Identifier(name)))
    except psycopg.Error as error:
        logger.warning("the extension %s: not updated in database %s: %s", name, server.info.dbname, _message(error))


def _monitored(server: Connection) -> bool:
    row = server.execute("SHOW shared_preload_libraries").fetchone()
    return row is not None and "pg_mon" in str(row[0]).split(",")


def make_log_tables(server: Connection, *, hourly: bool) -> None:
    """Create daily or hourly foreign tables over the CSV logs, and drop those of the other kind."""
    with server.transaction():
        for table in _tables(not hourly):
            _drop(server, "FOREIGN TABLE", "f", table)
        if not hourly:
            for day in range(8):
                _drop(server, "VIEW", "v", f"postgres_log_{day}")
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


def _drop(server: Connection, kind: str, relkind: str, name: str) -> None:
    """Drop the relation only if it has this kind: a day is a view in hourly mode and a table in daily mode."""
    same_kind = "SELECT FROM pg_catalog.pg_class WHERE oid = pg_catalog.to_regclass(%s) AND relkind = %s"
    if server.execute(same_kind, (f"public.{name}", relkind)).fetchone() is not None:
        server.execute(sql.SQL("DROP {} public.{} CASCADE").format(sql.SQL(kind), sql.Identifier(name)))


def _log_table(server: Connection, table: str) -> None:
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


def _message(error: psycopg.Error) -> str:
    return error.diag.message_primary or str(error).strip()
