"""Sessions whose DDL does not fire the user's event triggers.

PostgreSQL has three means, and a session uses each one that its role may use:

1. ``event_triggers = off`` silences all triggers, from version 17 on.
2. ``session_replication_role = replica`` silences those that are enabled in the default way.
3. The owner can disable the others in the transaction of the DDL, and enable them before it commits. No other session
   sees that.

:func:`firing` returns the triggers that remain.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any, LiteralString, NamedTuple

import psycopg
from psycopg import sql

from pgherd_instance.replication import Session

# A block puts no refusal into the server's log.
SILENCE: LiteralString = """
DO $$
BEGIN
  BEGIN SET session_replication_role = replica; EXCEPTION WHEN insufficient_privilege THEN NULL; END;
  BEGIN SET event_triggers = off; EXCEPTION WHEN insufficient_privilege OR undefined_object THEN NULL; END;
END $$"""
FIRING = """
SELECT evtname::text, evtenabled::text, pg_catalog.pg_has_role(evtowner, 'USAGE') FROM pg_catalog.pg_event_trigger
WHERE pg_catalog.current_setting('event_triggers', true) IS DISTINCT FROM 'off' AND evtevent <> 'login'
  AND evtenabled::text IN ('A', CASE pg_catalog.current_setting('session_replication_role')
    WHEN 'replica' THEN 'R' ELSE 'O' END)
ORDER BY 1
"""
DISABLED = "SELECT evtname::text FROM pg_catalog.pg_event_trigger WHERE evtenabled = 'D'"
AT_LOGIN = """
SELECT string_agg('-c ' || name || '=' || value, ' ')
FROM (VALUES ('event_triggers', 'off'), ('session_replication_role', 'replica')) s (name, value)
WHERE has_parameter_privilege(name, 'SET') AND (%s OR EXISTS (SELECT FROM pg_database WHERE dathasloginevt))
"""
LOGIN_TRIGGERS_SINCE = 17
SERIALIZE: LiteralString = "SELECT pg_catalog.pg_advisory_xact_lock(1885825125, 1919159089)"
"""Lets one transaction at a time change a shared row of a catalog, which PostgreSQL would answer with an error."""
# Commands for databases, roles and event triggers fire none. Some of them cannot run in a transaction.
DDL = re.compile(
    r"(?:^|;)\s*(?:CREATE|ALTER|DROP|GRANT|REVOKE|COMMENT|REFRESH|REINDEX|SECURITY|IMPORT)\s+"
    r"(?!\s|DATABASE\b|ROLE\b|SYSTEM\b|EVENT TRIGGER\b)",
    re.MULTILINE,
)
ENABLE: dict[str, LiteralString] = {"O": "ENABLE", "A": "ENABLE ALWAYS", "R": "ENABLE REPLICA"}


class Trigger(NamedTuple):
    """``mode`` is the letter in ``pg_event_trigger``. The session can disable a trigger that it owns."""

    name: str
    mode: str
    is_owned: bool


class QuietSession(psycopg.Connection[tuple[Any, ...]]):
    """Disables the triggers that it owns around each DDL statement. Run :data:`SILENCE` first."""

    def execute(self, query: Any, params: Any = None, **options: Any) -> psycopg.Cursor[tuple[Any, ...]]:
        text = query.as_string(self) if isinstance(query, sql.Composable) else query
        is_ddl = DDL.search(text.decode(errors="replace") if isinstance(text, bytes) else text)
        if not is_ddl or not owned(self):
            return super().execute(query, params, **options)
        with self.transaction():
            super().execute(SERIALIZE)
            disable(self, triggers := owned(self))
            cursor = super().execute(query, params, **options)
            enable(self, triggers)
        return cursor


def firing(session: Session) -> list[Trigger]:
    """Return the triggers that the session's settings do not silence."""
    return [Trigger(*row) for row in session.execute(FIRING).fetchall()]


def owned(session: Session) -> list[Trigger]:
    return [trigger for trigger in firing(session) if trigger.is_owned]


def disable(session: Session, triggers: Iterable[Trigger]) -> None:
    for trigger in triggers:
        session.execute(sql.SQL("ALTER EVENT TRIGGER {} DISABLE").format(sql.Identifier(trigger.name)))


def enable(session: Session, triggers: Iterable[Trigger]) -> None:
    """Undo :func:`disable` for the triggers that still exist."""
    disabled = {name for (name,) in session.execute(DISABLED).fetchall()}
    for name, mode, _ in triggers:
        if name in disabled:
            session.execute(sql.SQL("ALTER EVENT TRIGGER {} {}").format(sql.Identifier(name), sql.SQL(ENABLE[mode])))


def login_options(session: Session, *, always: bool) -> str:
    """Return the libpq options that silence triggers on logins.

    A pooler may refuse such options. So without ``always``, they are returned only if the server has such a trigger.
    """
    if session.info.server_version // 10000 < LOGIN_TRIGGERS_SINCE:
        return ""
    return str(session.execute(AT_LOGIN, (always,)).fetchall()[0][0] or "")
