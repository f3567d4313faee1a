"""Collects the planner's statistics on a new primary. Autovacuum would not: a promotion resets its counters."""

from __future__ import annotations

import logging
import os
import subprocess
from collections.abc import Mapping, Sequence

from psycopg.conninfo import make_conninfo

from pgarchive.progress import Progress
from pgherd_instance.postgres import connection, sessions
from pgherd_instance.postgres.restarts import repeat_after_restart

logger = logging.getLogger(__name__)


def main(_: Sequence[str]) -> int:
    """Analyze all databases. Return the exit status."""
    return 0 if analyze(["--analyze-only"]) else 1


def analyze(options: Sequence[str], progress: Progress | None = None) -> bool:
    """Run ``vacuumdb`` with these options in all databases, and again if a restart interrupts it.

    Return True if it succeeds. ``progress`` counts the tables.
    """
    server = connection.local()
    return repeat_after_restart(make_conninfo(**server), lambda: analyze_databases(server, options, progress))


def analyze_databases(server: Mapping[str, str], options: Sequence[str], progress: Progress | None = None) -> bool:
    """``vacuumdb --all`` ends at its first error, so each database then gets its own attempt. Raises psycopg.Error."""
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

    if vacuumdb("--all", "--maintenance-db", address):
        return True
    with sessions.connect(make_conninfo(**server)) as session:
        databases = sessions.databases(session)
    failed = [name for name in databases if not vacuumdb("--dbname", make_conninfo(address, dbname=name))]
    if failed:
        logger.warning("statistics are incomplete in these databases: %s", ", ".join(failed))
    return not failed
