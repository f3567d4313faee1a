"""``analyze``: collects the planner's statistics after a promotion."""

from __future__ import annotations

import time
from collections.abc import Sequence

from pgarchive.system.progress import Progress
from pgherd_instance.jobs.bootstrap import fault_reports
from pgherd_instance.postgres import connection, gate, sessions, statistics
from pgherd_instance.postgres.restarts import repeat_after_restart
from pgjobs.keys import MISSING_STATISTICS


def main(_: Sequence[str]) -> int:
    """Analyze all databases. Return the exit status."""
    failed = analyze(["--analyze-only"])
    report(failed)
    return 1 if failed else 0


def analyze(options: Sequence[str], progress: Progress | None = None) -> list[str]:
    """Run ``vacuumdb`` with these options, and again if a restart interrupts it. Return the databases that failed."""
    data, failed = connection.data(), list[str]()
    # Clients wait for the check of unique indexes, which would wait for the locks of ANALYZE.
    while gate.is_closed(data):
        time.sleep(1)

    def attempt() -> bool:
        failed[:] = statistics.analyze_databases(connection.local(), options, progress)
        return not failed

    repeat_after_restart(sessions.local(), attempt)
    return failed


def report(failed: Sequence[str]) -> None:
    fault_reports.publish(MISSING_STATISTICS, {name: ["ANALYZE failed twice; see the pod's log"] for name in failed})
