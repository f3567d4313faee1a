"""The report of the last recovery from an archive, which members publish in the tag ``recovered``.

It is a file in the data directory, so it reaches new replicas. The status keeps the newest report of any member.
"""

from __future__ import annotations

import json
import logging
from datetime import UTC, datetime
from pathlib import Path

from pgherd_instance.system import whole_files
from pgjobs.values import format_time

logger = logging.getLogger(__name__)

TAG, FILE = "recovered", "pgherd.recovered"


def write(data: Path, message: str, *, is_complete: bool = True, **facts: object) -> None:
    """Log and store the report, with ``facts`` for the operator. Without ``is_complete``, commits may be missing."""
    logger.info("%s", message)
    report = {"at": format_time(datetime.now(UTC)), "message": message, "complete": is_complete, **facts}
    whole_files.write_durably(data / FILE, json.dumps(report))


def replace_after_rollback(abandoned: Path, returning: Path) -> None:
    """Give the ``returning`` data a newer report, if the status shows one that only the ``abandoned`` data has."""
    if read(abandoned) not in ({}, read(returning)):
        write(returning, "rolled back to the previous data")


def read(data: Path) -> dict[str, object]:
    """Return the report; empty if there is none."""
    try:
        return dict(json.loads((data / FILE).read_text()))
    except (OSError, ValueError):
        return {}
