"""``postgres-log LINES``: the end of PostgreSQL's own log, which its logging collector writes to the volume.

The container's log has only what PostgreSQL writes before the collector runs. No server has to run for this.
"""

from __future__ import annotations

import contextlib
import csv
import os
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from pgherd_instance.config.environment import parse
from pgherd_instance.errors import InstanceError

PIECE = 4 << 20
"""Bytes from the end of each file, at most."""


def main(arguments: Sequence[str]) -> int:
    """Raises InstanceError if there is no log."""
    wanted = int(arguments[0]) if arguments else 200
    paths = parse(os.environ).paths
    lines = last_lines(paths.real(paths.pglog), wanted)
    if not lines:
        raise InstanceError(
            f"{paths.pglog} has no log of PostgreSQL; with logging_collector off, it is in the pod's log"
        )
    sys.stdout.write("".join(f"{line}\n" for line in lines))
    return 0


def last_lines(folder: Path, wanted: int) -> Sequence[str]:
    """Out of the newest files, the oldest line first."""
    files = [file for file in folder.glob("*.*") if file.suffix in (".csv", ".log") and file.stat().st_size]
    found: list[str] = []
    for file in sorted(files, key=lambda file: file.stat().st_mtime, reverse=True):
        found = [*_lines(file), *found]
        if len(found) >= wanted:
            break
    return found[-wanted:] if wanted else []


def _lines(file: Path) -> Iterator[str]:
    with file.open("rb") as stream:
        size = stream.seek(0, os.SEEK_END)
        stream.seek(max(0, size - PIECE))
        text = stream.read().decode("utf-8", "replace").replace("\0", "")
    lines = text.splitlines(keepends=True)[1 if size > PIECE else 0 :]
    if file.suffix == ".log":
        yield from (line.rstrip("\n") for line in lines)
        return
    with contextlib.suppress(csv.Error):
        for row in csv.reader(lines):
            if len(row) > 15:
                yield f"{row[0]} [{row[3]}] {row[11]}:  {row[13]}"
                yield from (f"\t{title}:  {row[at]}" for title, at in (("DETAIL", 14), ("HINT", 15)) if row[at])
