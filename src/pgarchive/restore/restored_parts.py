"""The record of an unfinished restore, with which it continues after an interruption.

It is the content of the marker file: one line that identifies the restore, then one for each finished part.

Invariant: a part is recorded only after its files are on disk, and counts only while all of them still exist.
"""

from __future__ import annotations

import json
import os
from collections.abc import Mapping, Sequence
from pathlib import Path

from pgarchive.system.durability import sync_files

MARK = "pgarchive.unfinished"
"""Marks a directory whose restore has not finished."""


def read(data: Path, identity: str) -> set[str]:
    """Return the parts that an earlier attempt at the same restore has finished."""
    parts = set()
    try:
        with (data / MARK).open("r+b") as record:
            if record.readline() != _line(identity):
                return set()
            end = record.tell()
            while (line := record.readline()).endswith(b"\n"):
                part, files = json.loads(line)
                if not all((data / file).exists() for file in files):
                    return set()
                parts.add(part)
                end = record.tell()
            record.truncate(end)
    except (FileNotFoundError, ValueError):
        return set()
    return parts


def begin(data: Path, identity: str) -> None:
    """Mark the directory, and discard an earlier record."""
    _write(data, "wb", _line(identity))


def add(data: Path, parts: Mapping[str, Sequence[str]], threads: int) -> None:
    """Flush and record these parts. Each has the names of the files and directories that it has written."""
    files = {Path(file) for written in parts.values() for file in written}
    sync_files(data, [data / path for path in files.union(*(file.parents for file in files))], threads)
    _write(data, "ab", b"".join(map(_line, parts.items())))


def _write(data: Path, mode: str, content: bytes) -> None:
    with (data / MARK).open(mode) as record:
        record.write(content)
        record.flush()
        os.fsync(record.fileno())


def _line(value: object) -> bytes:
    return f"{json.dumps(value)}\n".encode()
