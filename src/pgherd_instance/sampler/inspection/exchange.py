"""The two files between Patroni and the inspector. Patroni imports this module, so it imports little."""

from __future__ import annotations

import contextlib
import json
import time
from pathlib import Path
from typing import Any, NamedTuple

from pgherd_instance.system import whole_files
from pgjobs.inspection import MAXIMUM_AGE, NO_REPORT, Inspection

DESIRED_FILE, REPORT_FILE = "desired.json", "inspection.json"
RESTARTED = "the server has restarted, and is inspected again within seconds"


class Desired(NamedTuple):
    """The parameters by lower-case name, and the lines of ``pg_hba.conf``. Without lines, that file is the user's."""

    parameters: dict[str, str]
    rules: list[str]


def write_desired(directory: Path, desired: Desired) -> None:
    """Raises OSError."""
    whole_files.write(directory / DESIRED_FILE, json.dumps(desired), 0o600)


def read_desired(directory: Path) -> tuple[Desired, float]:
    """Return the configuration, and the Unix time at which Patroni last confirmed it. Raises OSError."""
    file = directory / DESIRED_FILE
    written = file.stat().st_mtime
    return Desired(*json.loads(file.read_bytes())), written


def write_report(directory: Path, report: Inspection) -> None:
    """Raises OSError."""
    whole_files.write(directory / REPORT_FILE, json.dumps(report._asdict()))


def read_tag(directory: Path, server_start: float = 0.0) -> dict[str, Any]:
    """Return the tag. It has only the types of JSON, because Patroni compares it with the stored one.

    Differences from before the Unix time ``server_start`` are unknown, because a restart removes most of them.
    """
    file = directory / REPORT_FILE
    with contextlib.suppress(OSError, ValueError):
        if (written := file.stat().st_mtime) > time.time() - MAXIMUM_AGE:
            report = dict(json.loads(file.read_bytes()))
            is_outdated = report.get("differences") and written < server_start
            return report | {"differences": [], "unread": [RESTARTED]} if is_outdated else report
    return {"unread": list(NO_REPORT.unread)}
