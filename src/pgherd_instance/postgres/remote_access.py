"""Keeps a copy from reaching the servers that its source reaches, through foreign tables or ``dblink``.

The catalogs are updated directly. DDL would run the user's event triggers, which may use that access themselves.
"""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Collection, Iterator

import msgspec
import psycopg
from psycopg import sql
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from pgherd_instance.postgres import sessions
from pgherd_instance.postgres.sessions import Session
from pgherd_instance.system.errors import InstanceError
from pgjobs.remote_access import DBLINK_OFF, RECORD, DisabledAccess, read_record
from pgjobs.sql_quoting import ascii_literal

logger = logging.getLogger(__name__)

_OPTIONS = (
    "-c search_path=pg_catalog -c default_transaction_read_only=off -c statement_timeout=0 -c role=none"
    " -c session_replication_role=replica -c lock_timeout=60s"
)
_LOGIN_TRIGGERS_SINCE = 170000
_DATABASES = "SELECT datname, datallowconn FROM pg_database WHERE datname <> 'template0' AND datconnlimit <> -2"
_ALLOW = "UPDATE pg_database SET datallowconn = %s WHERE datname = %s"
# The tables with the server's log use file_fdw, which leaves the pod only through a program.
_WRAPPERS = """
SELECT w.oid, quote_ident(fdwname), format('%s.%I', pronamespace::regnamespace, proname)
FROM pg_foreign_data_wrapper AS w JOIN pg_proc AS p ON p.oid = fdwhandler
WHERE prosrc <> 'file_fdw_handler' OR EXISTS (
    SELECT FROM pg_foreign_table JOIN pg_foreign_server AS s ON s.oid = ftserver, pg_options_to_table(ftoptions)
    WHERE srvfdw = w.oid AND option_name = 'program')
ORDER BY fdwname"""
_DBLINK = """
SELECT oid FROM pg_proc WHERE oid >= 16384 AND probin ~ '(^|/)dblink(\\.so)?$'
    AND prosrc IN ('dblink_connect', 'dblink_exec', 'dblink_record', 'dblink_open')"""
"""The functions that can open a connection."""
_DISABLE_WRAPPER = "UPDATE pg_foreign_data_wrapper SET fdwhandler = 0 WHERE oid = %s"
_DISABLE_FUNCTION = """
UPDATE pg_proc SET probin = NULL, prosrc = %s || prosrc,
    prolang = (SELECT max(oid) FROM pg_language WHERE lanname IN ('sql', 'plpgsql'))
WHERE oid = %s"""
"""If PL/pgSQL was dropped, the function fails with a syntax error instead."""
_CLEAR_MAPPINGS = """
UPDATE pg_user_mapping SET umoptions = (
    SELECT array_agg(option) FROM unnest(umoptions) AS option
    WHERE split_part(option, '=', 1) !~* 'pass(?!word_required)|pwd|secret|token|key')"""


def disable(conninfo: str, *, spared: Collection[str] = ()) -> None:
    """Turn the access off in all databases but ``spared``, and record it. Raises InstanceError.

    ``conninfo`` must name a superuser.
    """
    with _as_superuser(conninfo, "disable the foreign tables and dblink") as server:
        record = read_record(sessions.value(server, "SELECT current_setting(%s, true)", RECORD))
        for name, session in _in_each_database(conninfo, server, spared):
            if disabled := disable_in(session):
                logger.warning("disabled in database %s: %s", name, ", ".join(disabled.names))
                record[name] = record.get(name, DisabledAccess()) | disabled
        if record:
            statement = sql.SQL("ALTER DATABASE postgres SET {} = {}")
            server.execute(statement.format(sql.SQL(RECORD), msgspec.json.encode(record).decode()))


def disable_in(session: Session) -> DisabledAccess:
    """Turn the access off in the database of a superuser's session, and return what was on. Raises psycopg.Error."""
    wrappers, functions = session.execute(_WRAPPERS).fetchall(), session.execute(_DBLINK).fetchall()
    for oid, _, _ in wrappers:
        session.execute(_DISABLE_WRAPPER, (oid,))
    for (oid,) in functions:
        session.execute(_DISABLE_FUNCTION, (DBLINK_OFF, oid))
    return DisabledAccess({name: handler for _, name, handler in wrappers}, bool(functions))


def disabling_block() -> str:
    """Return :func:`disable_in` as PL/pgSQL. It sets ``disabled`` to the handlers, or to NULL if nothing was on."""
    function = _DISABLE_FUNCTION % (ascii_literal(DBLINK_OFF), f"ANY (ARRAY({_DBLINK}))")
    return f"""
SELECT coalesce(jsonb_object_agg(name, handler), '{{}}') INTO disabled FROM ({_WRAPPERS}) AS w (oid, name, handler)
HAVING count(*) > 0 OR EXISTS ({_DBLINK});
{_DISABLE_WRAPPER % f"ANY (SELECT oid FROM ({_WRAPPERS}) AS w)"};
{function};"""  # noqa: S608


def databases_to_spare(conninfo: str) -> list[str]:
    """Return the databases of a running cluster that have such access, or accept no login. Raises InstanceError."""
    with _as_superuser(conninfo, "look for foreign tables and dblink") as server:
        closed = [name for name, is_open in server.execute(_DATABASES) if not is_open]
        return closed + [
            name
            for name, session in _in_each_database(conninfo, server, closed)
            if session.execute(_WRAPPERS).rowcount or session.execute(_DBLINK).rowcount
        ]


def clear_passwords(conninfo: str) -> None:
    """Remove the passwords of all roles, user mappings and subscriptions. Raises InstanceError.

    Patroni and the operator then give the declared roles those of the copy's Secrets.
    """
    with _as_superuser(conninfo, "remove the source's passwords") as server:
        server.execute("UPDATE pg_authid SET rolpassword = NULL WHERE rolpassword IS NOT NULL")
        for oid, publisher in server.execute("SELECT oid, subconninfo FROM pg_subscription WHERE subconninfo <> ''"):
            address = _without_password(publisher)
            server.execute("UPDATE pg_subscription SET subconninfo = %s WHERE oid = %s", (address, oid))
        for _, session in _in_each_database(conninfo, server):
            session.execute(_CLEAR_MAPPINGS)


def _without_password(conninfo: str) -> str:
    try:
        parts = conninfo_to_dict(conninfo)
    except psycopg.Error:
        return ""  # the error could quote the password
    return make_conninfo("", **{name: value for name, value in parts.items() if "password" not in name})


@contextlib.contextmanager
def _as_superuser(conninfo: str, purpose: str) -> Iterator[Session]:
    try:
        with sessions.connect(conninfo, "postgres", options=_OPTIONS) as server:
            yield server
    except psycopg.Error as error:
        raise InstanceError(f"cannot {purpose} in the copy: {sessions.message(error)}") from None


def _in_each_database(conninfo: str, server: Session, spared: Collection[str] = ()) -> Iterator[tuple[str, Session]]:
    """Yield a session for each database. One that accepts no login is opened meanwhile: it could be opened later."""
    options = _OPTIONS + (" -c event_triggers=off" if server.info.server_version >= _LOGIN_TRIGGERS_SINCE else "")
    for name, is_open in server.execute(_DATABASES).fetchall():
        if name in spared:
            continue
        with contextlib.ExitStack() as stack:
            if not is_open:
                server.execute(_ALLOW, (True, name))
                stack.callback(server.execute, _ALLOW, (False, name))
            yield name, stack.enter_context(sessions.connect(conninfo, name, options=options))
