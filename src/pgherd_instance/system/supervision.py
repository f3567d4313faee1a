"""What the supervisor shares with the programs that it starts: variables, and the time of a program's next run.

A scheduled program writes that time to a file. This keeps cron parsing out of the supervisor, which stays in memory for
the life of the pod. A supervisor of ``pgherd up`` outlives updates, so these names and formats must stay.
"""

from __future__ import annotations

import contextlib
import os
import signal
from pathlib import Path

PATRONI_YML = "PGHERD_PATRONI_YML"
"""Variable with the path of patroni.yml."""
WAL_ENVIRONMENT = "PGHERD_WAL_ENVIRONMENT"
"""Variable that points to the directory with the archive's variables. Unset without an archive."""
ARCHIVER_SOCKET = "PGHERD_ARCHIVER_SOCKET"
"""Variable with the archiver's socket. Unset without an archive."""
COPY_ENVIRONMENT = "PGHERD_COPY_ENVIRONMENT"
"""Variable that points to the directory with the variables of the archive's copy. Unset without a copy."""
LOG_ENVIRONMENT = "PGHERD_LOG_ENVIRONMENT"
"""Variable that points to the directory with the variables of log shipping. Unset without a bucket for logs."""
RETRY = 60
"""Seconds until a scheduled program runs again after a failure."""
WAKE = signal.SIGURG
"""Tells the supervisor, and through it Patroni, that one of their files has changed. Any other process ignores it."""


def patroni_file() -> Path:
    """Return the path of patroni.yml."""
    # A command run with `kubectl exec` has the pod's environment, which lacks the variable.
    usual = f"{os.environ.get('PGHERD_POD_ROOT', '')}{os.environ.get('RW_DIR', '/run')}/postgres.yml"
    return Path(os.environ.get(PATRONI_YML, usual))


def next_run_file(directory: Path) -> Path:
    """Return the file with the Unix time of the next run. ``directory`` has the variables of the program."""
    return directory.with_suffix(".next")


def unpublished_annotations(patroni_yml: Path) -> Path:
    """Return the file that exists while the pod may lack an annotation that one of its programs has set."""
    return patroni_yml.with_name("findings") / "unpublished"


def pid_file(patroni_yml: Path) -> Path:
    """Return the file with the supervisor's process ID."""
    return patroni_yml.with_name("pgherd-supervisor.pid")


def wake(patroni_yml: Path) -> None:
    """Make the supervisor start the programs that are due, and Patroni publish its tags. Both would do so later."""
    with contextlib.suppress(OSError, ValueError):
        os.kill(int(pid_file(patroni_yml).read_text()), WAKE)


def schedule_backup_check() -> None:
    """Make the supervisor start the backup program soon."""
    if directory := os.environ.get(WAL_ENVIRONMENT):
        next_run_file(Path(directory)).unlink(missing_ok=True)
