"""``read-log``: returns the end of the log files that PostgreSQL writes to the volume.

The container's log has only the messages from before the logging collector started. This works without a server.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from pathlib import Path

from pgherd_instance.config.environment import parse
from pgherd_instance.system import termination_log
from pgherd_instance.system.errors import InstanceError
from pgjobs import Request, csv_log
from pgjobs.csv_log import PIECE
from pgjobs.queries import LogArguments


def answer(request: Request) -> list[str]:
    """Return the last ``lines`` entries, split into lines. Raises InstanceError if there is no log."""
    paths = parse(os.environ).paths
    count = request.arguments_as(LogArguments).lines
    if count < 0:
        raise InstanceError(f"the number of lines is '{count}'. To fix: give a whole number")
    if not (entries := last_lines(paths.real(paths.pglog), count)):
        raise InstanceError(f"{paths.pglog} has no PostgreSQL log; with logging_collector off, it is in the pod's log")
    return "\n".join(entries).splitlines()


def last_lines(directory: Path, count: int) -> Sequence[str]:
    """Return the last lines of the newest files, in chronological order."""
    files = [file for file in directory.glob("*.*") if file.suffix in (".csv", ".log") and file.stat().st_size]
    found: list[str] = []
    for file in sorted(files, key=lambda file: file.stat().st_mtime, reverse=True):
        found = [*_lines(file), *found]
        if len(found) >= count:
            break
    return found[-count:] if count else []


def _lines(file: Path) -> Iterator[str]:
    begin = max(0, file.stat().st_size - PIECE)
    text = termination_log.text_of(file, begin, PIECE)
    text = text.partition("\n")[2] if begin else text
    yield from text.splitlines() if file.suffix == ".log" else csv_log.entries(text)
