"""Collects the planner's statistics on a new primary. Autovacuum would not: a promotion resets its counters."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Sequence

from psycopg.conninfo import make_conninfo

from pgherd_instance.server import connection
from pgherd_instance.server.restarts import repeat_after_restart


def main(_: Sequence[str]) -> int:
    """Analyze all databases. Return the exit status."""
    return 0 if analyze(["--analyze-only"]) else 1


def analyze(options: Sequence[str]) -> bool:
    """Run ``vacuumdb --all`` with these options, and again if a restart interrupts it. Return True if it succeeds."""
    server = connection.local()
    conninfo = make_conninfo(**server)
    # Other processes can read the command line.
    environment = {**os.environ, "PGPASSWORD": server.pop("password")}
    command = ["vacuumdb", "--all", *options, "--quiet", "--maintenance-db", make_conninfo(**server)]
    return repeat_after_restart(
        conninfo, lambda: subprocess.run(command, env=environment, stdin=subprocess.DEVNULL).returncode == 0
    )
