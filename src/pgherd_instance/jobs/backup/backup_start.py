"""``base-backup``: starts :mod:`base_backups` if the container has the memory for it.

The imports of that program alone can exhaust a small limit, so they come after the check.
"""

from __future__ import annotations

import argparse
import contextlib
import logging
import time
from collections.abc import Sequence
from pathlib import Path

from pgarchive.errors import NoMemory
from pgarchive.system.memory import MEBIBYTE, Budget
from pgherd_instance.jobs.backup import archive_status
from pgherd_instance.postgres import connection
from pgherd_instance.system import imports

logger = logging.getLogger(__name__)

PROGRAM = 8 * MEBIBYTE
"""Bytes that the remaining imports take in a child of the supervisor."""
RETRY = 5 * 60
"""Seconds until the next attempt."""


def main(arguments: Sequence[str], budget: Budget | None = None) -> int:
    """Take the arguments of :func:`base_backups.main`, and return its result, or 1 without memory."""
    _die_first()
    try:
        (budget or Budget()).check(PROGRAM)
    except NoMemory as error:
        _give_up(arguments, error)
        return 1
    with imports.fast():
        from pgherd_instance.jobs.backup import base_backups

    return base_backups.main(arguments)


def _die_first() -> None:
    """Make the kernel kill the backup instead of a session.

    Not with cgroups version 2: a node without memory would then prefer this container, and kill all of it.
    """
    if Path("/sys/fs/cgroup/memory").is_dir():
        with contextlib.suppress(OSError):
            Path("/proc/self/oom_score_adj").write_text("1000")


def _give_up(arguments: Sequence[str], error: NoMemory) -> None:
    logger.error("base backup failed: %s", error)
    data = connection.data()
    archive_status.record_failure(data, error, archive_status.requested(data))
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("--next", type=Path)
    if note := parser.parse_known_args(arguments)[0].next:
        note.write_text(str(int(time.time()) + RETRY))
