"""Drops extensions that the pod or Spilo created and that the new version of PostgreSQL lacks.

Images do not have each extension for each major version. Users never asked for these, so they must not have to drop
them before an upgrade. An extension stays, and is reported as an obstacle, if other objects depend on it or if it holds
data.
"""

from __future__ import annotations

import logging
import shlex
from collections.abc import Mapping
from pathlib import Path

import psycopg
from psycopg import sql

from pgherd_instance.jobs.bootstrap import fault_reports, post_init
from pgherd_instance.postgres import connection, sessions
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.postgres.sessions import Session
from pgherd_instance.system.errors import InstanceError
from pgjobs.keys import INCOMPLETE_HELPERS
from pgjobs.spilo_objects import PYTHON, PYTHON_FUNCTION

logger = logging.getLogger(__name__)

NOTE = "dropped-extensions"
"""Marker file in the upgrade directory: extensions were dropped from the current version."""
INSTALLED = "SELECT extname FROM pg_catalog.pg_extension WHERE extname = ANY(%s)"
# The image's functions that depend on an extension. Without Spilo's, PL/Python is the user's, and stays.
OURS_ON_TOP: Mapping[str, sql.SQL] = {
    "pg_cron": sql.SQL("DROP FUNCTION IF EXISTS cron.schedule_in_database(text, text, text)"),
    PYTHON: sql.SQL(f"DROP FUNCTION {PYTHON_FUNCTION}"),
}
HOLDS_DATA: Mapping[str, sql.SQL] = {"pg_cron": sql.SQL("SELECT 1 FROM cron.job LIMIT 1")}


def drop(conninfo: str, extension_directory: Path) -> bool:
    """Drop our extensions that the new version lacks. Return True if any was dropped. Raises psycopg.Error."""
    own = (*post_init.CREATED_HERE, PYTHON)
    missing = [name for name in own if not (extension_directory / f"{name}.control").exists()]
    dropped = False
    for server in sessions.in_each_database(conninfo) if missing else ():
        server.execute(post_init.SETTINGS)
        server.execute("SET session_replication_role = replica")  # silences the user's event triggers
        for (name,) in server.execute(INSTALLED, (missing,)).fetchall():
            dropped |= _drop(server, name)
    return dropped


def _drop(server: Session, name: str) -> bool:
    if name in HOLDS_DATA and server.execute(HOLDS_DATA[name]).fetchone() is not None:
        return False
    try:
        with server.transaction():
            if name in OURS_ON_TOP:
                server.execute(OURS_ON_TOP[name])
            server.execute(sql.SQL("DROP EXTENSION {}").format(sql.Identifier(name)))
    except psycopg.Error as error:
        logger.info(
            "cannot drop the extension %s in database %s: %s", name, server.info.dbname, error.diag.message_primary
        )
        return False
    logger.info("the new version lacks the extension %s; it was dropped in %s", name, server.info.dbname)
    return True


def create_again(layout: InstanceLayout) -> None:
    """Recreate any dropped extensions, because the current version keeps running."""
    note = layout.directory / NOTE
    if not note.exists():
        return
    _, human_role, *_ = shlex.split(connection.patroni()["bootstrap"]["post_init"])
    try:
        post_init.run(human_role, sessions.local())
    except (psycopg.Error, InstanceError) as error:
        # The next promotion tries it again.
        problem = f"extensions that were dropped for the upgrade are missing: {str(error).strip()}"
        fault_reports.report(INCOMPLETE_HELPERS, {"postgres": [problem]})
        return
    note.unlink()
