"""``update-extensions``: updates the user's extensions after a major upgrade. One that fails keeps its old version."""

from __future__ import annotations

import time
from collections.abc import Sequence

import psycopg
from psycopg import errors, sql

from pgherd_instance.jobs.bootstrap import fault_reports, post_init
from pgherd_instance.postgres import sessions
from pgherd_instance.postgres.restarts import repeat_after_restart
from pgherd_instance.postgres.sessions import Session
from pgjobs.keys import OUTDATED_EXTENSIONS

PAUSES = (1.0, 10.0)
"""Seconds before each further attempt after a conflict with a client."""
_CONFLICTS = (errors.DeadlockDetected, errors.LockNotAvailable, errors.QueryCanceled)
_OUTDATED = """
SELECT extname FROM pg_catalog.pg_extension JOIN pg_catalog.pg_available_extensions ON name = extname
WHERE default_version <> extversion
"""


def main(_: Sequence[str]) -> int:
    """Return 0 if all extensions are up to date."""
    return 0 if repeat_after_restart(sessions.local(), lambda: not update(sessions.local())) else 1


def update(conninfo: str) -> dict[str, list[str]]:
    """Update the extensions that post-init does not. Report and return database → problems. Raises psycopg.Error."""
    problems: dict[str, list[str]] = {}
    for server in sessions.in_each_database(conninfo):
        outdated = {name for (name,) in server.execute(_OUTDATED)}
        server.execute(post_init.SETTINGS)
        for name in sorted(outdated - post_init.UPDATED_HERE):
            try:
                _update(server, name)
            except psycopg.Error as error:
                if server.broken:
                    raise
                problems.setdefault(server.info.dbname, []).append(f"extension {name}: {sessions.message(error)}")
    fault_reports.report(OUTDATED_EXTENSIONS, problems)
    return problems


def _update(server: Session, name: str) -> None:
    statement = sql.SQL("ALTER EXTENSION {} UPDATE").format(sql.Identifier(name))
    for pause in PAUSES:
        try:
            server.execute(statement)
            return
        except _CONFLICTS:
            time.sleep(pause)
    server.execute(statement)
