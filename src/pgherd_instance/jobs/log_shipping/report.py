"""The result of the last run, which Patroni publishes as the tag ``logs``.

The files are next to the directory with the variables, which is writable even if the volume is full.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from pgherd_instance.system import whole_files

TAG = "logs"
LONGEST = 600
"""Characters of a problem. The tag is part of the member's DCS entry."""


def running_file(directory: Path) -> Path:
    """Return the file that exists from the start of a run until its report."""
    return directory.with_suffix(".running")


def begin_run(directory: Path) -> None:
    """Record that a run begins, and report an earlier one that has died. Raises OSError."""
    if running_file(directory).exists():
        write(directory, "the program that ships logs ended unexpectedly; see the pod's log")
    running_file(directory).touch()


def write(directory: Path, problem: str = "", newest: str = "") -> None:
    """Report a run. ``newest`` is the last day or hour that was shipped. Raises OSError."""
    whole_files.write(directory.with_suffix(".report"), json.dumps({"problem": problem[:LONGEST], "newest": newest}))
    running_file(directory).unlink(missing_ok=True)


def read(directory: Path) -> dict[str, Any]:
    """Return the tag's value. It is empty before the first run has ended."""
    try:
        return dict(json.loads(directory.with_suffix(".report").read_text()))
    except (OSError, ValueError):
        return {}
