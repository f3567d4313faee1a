"""Copies the finished parts of PostgreSQL's log files into compressed files that wait for their upload.

Invariant: one atomic write of the ledger both queues a part and advances the position in its log file. A compressed
file that the ledger does not list is a leftover of a crash.

PostgreSQL empties a log file when it comes back to its name after a week, but appends to it after a restart. So a file
is recognized by its first bytes, and a part is dated by its first record.
"""

from __future__ import annotations

import gzip
import os
import re
import shutil
import time
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path
from typing import BinaryIO

import msgspec

from pgarchive.store import CHUNK
from pgherd_instance.system import whole_files
from pgherd_instance.system.errors import InstanceError

HEAD = 128
"""Bytes by which a file is recognized. They include a time in milliseconds and a session ID."""
LEAST_FREE = 256 << 20
"""Bytes that the spool leaves free for PostgreSQL, or a twentieth of a smaller volume."""
SHARE = 0.1
"""No part is added to a queue that takes this share of the volume."""
FORGOTTEN = timedelta(days=2)
"""A file that was not written for this long is shipped even if its records claim to be from the future."""
_RECORD = re.compile(rb"(\d{4}-\d\d-\d\d) (\d\d):")


class Position(msgspec.Struct):
    """Progress in one log file: ``queued`` of its ``size`` bytes have gone into the spool."""

    head: bytes = b""
    queued: int = 0
    size: int = 0


class Part(msgspec.Struct):
    """A compressed file in the spool. ``period`` is its day, ``2026-12-28``, or its hour, ``2026-12-28-14``."""

    period: str
    file: str


class Ledger(msgspec.Struct):
    """``newest`` is the latest period that was shipped. ``loss`` describes the last loss, at Unix time ``lost_at``."""

    positions: dict[str, Position] = {}
    queue: list[Part] = []
    newest: str = ""
    loss: str = ""
    lost_at: float = 0.0


@dataclass(frozen=True)
class Due:
    """A log file that has a finished part, which begins in ``period``."""

    period: str
    file: Path


class Spool:
    """The ledger and the compressed files in ``directory``. All methods raise OSError."""

    def __init__(self, directory: Path) -> None:
        directory.mkdir(mode=0o700, exist_ok=True)
        self.directory, self._file = directory, directory / "ledger.json"
        try:
            self.ledger = msgspec.json.decode(self._file.read_bytes(), type=Ledger)
        except FileNotFoundError:
            self.ledger = Ledger()
        except msgspec.DecodeError:
            raise InstanceError(
                f"{self._file} is damaged. To fix: delete it, which ships all log files again"
            ) from None
        listed = {part.file for part in self.ledger.queue}
        for file in directory.glob("*.gz"):
            if file.name not in listed:
                file.unlink()

    def due(self, logs: Path, now: datetime, *, hourly: bool) -> list[Due]:
        """Return the files with records from before the present day or hour, oldest first, and note all sizes."""
        found, before = [], msgspec.json.encode(self.ledger)
        files = {file.name: file for file in logs.glob("*.csv")}
        for name in self.ledger.positions.keys() - files.keys():
            self._end_file(name)
        for file in files.values():
            with file.open("rb") as stream:
                position = self._position(file.name, stream)
                written = datetime.fromtimestamp(os.fstat(stream.fileno()).st_mtime, now.tzinfo)
                first = _RECORD.match(os.pread(stream.fileno(), HEAD, position.queued))
            period = (b"-".join(first.groups()).decode() if first else f"{written:%Y-%m-%d-%H}")[: 13 if hourly else 10]
            is_over = period < f"{now:%Y-%m-%d-%H}"[: len(period)] or written < now - FORGOTTEN
            if position.queued < position.size and is_over:
                found.append(Due(period, file))
        if msgspec.json.encode(self.ledger) != before:
            self._save()
        return sorted(found, key=lambda due: (due.period, due.file))

    def add(self, due: Due) -> None:
        """Queue the rest of a log file. Raises InstanceError if that would take the space that PostgreSQL needs."""
        waiting = sum((self.directory / part.file).stat().st_size for part in self.ledger.queue)
        if waiting > shutil.disk_usage(self.directory).total * SHARE:
            raise InstanceError("waiting logs take a tenth of the volume; newer ones are overwritten after a week")
        target = self.directory / f"{time.time_ns()}.gz"
        try:
            with due.file.open("rb") as source:
                position = self._position(due.file.name, source)
                end = position.size
                self._compress(_pieces(source, position.queued, end), target)
                if self._position(due.file.name, source) is not position:
                    raise InstanceError(f"{due.file} was overwritten while it was read")
        except BaseException:
            target.unlink(missing_ok=True)
            raise
        position.queued = end
        self.ledger.queue.append(Part(due.period, target.name))
        self._save()

    def remove(self, part: Part) -> None:
        """Record that a part is in the store."""
        self.ledger.queue.remove(part)
        self.ledger.newest = max(self.ledger.newest, part.period)
        self._save()
        (self.directory / part.file).unlink()

    def _position(self, name: str, stream: BinaryIO) -> Position:
        """Return the position in an open file, with its present size. It is a new one if the file was emptied."""
        head, size = os.pread(stream.fileno(), HEAD, 0), os.fstat(stream.fileno()).st_size
        known = self.ledger.positions.get(name)
        if known is not None and not (head.startswith(known.head) and size >= known.queued):
            self._end_file(name)
        position = self.ledger.positions.setdefault(name, Position())
        position.head, position.size = head, size
        return position

    def _end_file(self, name: str) -> None:
        known = self.ledger.positions.pop(name)
        if known.size > known.queued:
            self.ledger.loss = (
                f"{name} was overwritten or deleted before {known.size - known.queued} bytes were shipped"
            )
            self.ledger.lost_at = time.time()

    def _compress(self, pieces: Iterator[bytes], target: Path) -> None:
        with target.open("wb") as file:
            with gzip.GzipFile("", "wb", 6, file, mtime=0) as packed:
                for piece in pieces:
                    space = shutil.disk_usage(self.directory)
                    if space.free < min(LEAST_FREE, space.total // 20):
                        raise InstanceError("the volume is too full to compress a log. To fix: raise spec.volume.size")
                    packed.write(piece)
            file.flush()
            os.fsync(file.fileno())

    def _save(self) -> None:
        whole_files.write_durably(self._file, msgspec.json.encode(self.ledger))


def _pieces(source: BinaryIO, start: int, end: int) -> Iterator[bytes]:
    for offset in range(start, end, CHUNK):
        yield os.pread(source.fileno(), min(CHUNK, end - offset), offset)
