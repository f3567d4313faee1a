"""Collects the planner's statistics on a new primary. Autovacuum would not: a promotion resets its counters."""

from __future__ import annotations

import logging
import os
import subprocess
from collections.abc import Mapping, Sequence

from psycopg.conninfo import make_conninfo

from pgarchive.system.progress import Progress
from pgherd_instance.postgres import sessions

logger = logging.getLogger(__name__)

LOCK = 6023498114
"""Advisory lock that keeps ANALYZE and a concurrent rebuild of an index apart. They would deadlock."""
_WITHOUT_LOG = """
SELECT '--table=' || oid::regclass FROM pg_catalog.pg_class
WHERE relkind IN ('r', 'm') AND relpersistence <> 't' AND oid <> pg_catalog.to_regclass('public.postgres_log')
"""
"""The log's files may have lines of an earlier major version, at which ANALYZE fails. vacuumdb cannot skip a table."""


def analyze_databases(server: Mapping[str, str], options: Sequence[str], progress: Progress | None = None) -> list[str]:
    """Return the databases that failed. Raises psycopg.Error.

    ``vacuumdb --all`` ends at its first error, so each database then gets its own attempt.
    """
    # Other processes can read the command line.
    environment = {**os.environ, "PGPASSWORD": server["password"]}
    address = make_conninfo(**{key: value for key, value in server.items() if key != "password"})

    def vacuumdb(*target: str) -> bool:
        command = ["vacuumdb", *options, "--quiet", "--echo", *target]
        with subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) as program:
            for statement in program.stdout or ():
                if progress and statement.startswith(b"ANALYZE "):
                    progress.add(1)
        return program.returncode == 0

    with sessions.exclusively(make_conninfo(**server), LOCK):
        if vacuumdb("--all", "--maintenance-db", address):
            return []
        with sessions.connect(make_conninfo(**server), options="-c search_path=pg_catalog") as session:
            targets = {name: ["--dbname", make_conninfo(address, dbname=name)] for name in sessions.databases(session)}
            targets[session.info.dbname] += [option for (option,) in session.execute(_WITHOUT_LOG)]
        failed = [name for name, target in targets.items() if not vacuumdb(*target)]
    if failed:
        logger.warning("statistics are incomplete in these databases: %s", ", ".join(failed))
    return failed
