"""``search-log``: returns the last matching records of the log files that PostgreSQL writes to the volume.

The container's log has only the messages from before the logging collector started. This works without a server.
"""

from __future__ import annotations

import io
import os
from pathlib import Path
from typing import Any

import msgspec

from pgherd_instance.config.environment import parse
from pgherd_instance.system.errors import InstanceError
from pgjobs import Request
from pgjobs.csv_log import PIECE, Search
from pgjobs.queries import LogArguments, LogExcerpt

LONGEST_SEARCH = 128 << 20
"""Bytes that a search reads at most, because it shares the CPU with the server."""


def answer(request: Request) -> Any:
    """Return a :class:`LogExcerpt` as plain data. Raises InstanceError if there is no log."""
    paths = parse(os.environ).paths
    arguments = request.arguments_as(LogArguments)
    if not _files(directory := paths.real(paths.pglog)):
        raise InstanceError(f"{paths.pglog} has no PostgreSQL log; with logging_collector off, it is in the pod's log")
    return msgspec.to_builtins(search(directory, arguments))


def search(directory: Path, arguments: LogArguments) -> LogExcerpt:
    """Search the end of the log, and a longer part if the end has too few matches."""
    files = [file for file in _files(directory) if file.stat().st_mtime >= (arguments.since or 0)]
    excerpt = _search_end(files, arguments, PIECE)
    return excerpt if excerpt.has_earlier or excerpt.is_complete else _search_end(files, arguments, LONGEST_SEARCH)


def _files(directory: Path) -> list[Path]:
    """Return the log files, the oldest first."""
    files = [file for file in directory.glob("*.*") if file.suffix in (".csv", ".log") and file.stat().st_size]
    return sorted(files, key=lambda file: file.stat().st_mtime)


def _search_end(files: list[Path], arguments: LogArguments, length: int) -> LogExcerpt:
    """Search the last ``length`` bytes of all files together."""
    found, sizes = Search(arguments), [file.stat().st_size for file in files]
    skipped = max(0, sum(sizes) - length)
    for file, size in zip(files, sizes, strict=True):
        if skipped < size:
            _add(found, file, skipped)
        skipped = max(0, skipped - size)
    return found.excerpt(has_read_all=sum(sizes) <= length)


def _add(found: Search, file: Path, begin: int) -> None:
    with file.open("rb") as log:
        if begin:
            log.seek(begin)
            log.readline()
        lines = io.TextIOWrapper(log, "utf-8", "replace", newline="")
        if file.suffix == ".log":
            found.add_plain(line.replace("\0", "") for line in lines)
        else:
            found.add_csv(lines, is_cut=bool(begin))
