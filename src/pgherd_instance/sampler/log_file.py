"""Follows PostgreSQL's CSV log, and converts its records to the keys of PostgreSQL's ``jsonlog``.

The position is kept in a file, so a restart neither loses nor repeats records.
"""

from __future__ import annotations

import contextlib
import csv
import io
import os
import re
from pathlib import Path

from pgherd_instance.system import whole_files
from pgjobs.log_records import FEWEST_COLUMNS, Record, from_row

PIECE = 1 << 20
"""Bytes read at once. This bounds the sampler's CPU time while the log is flooded."""
BACKLOG = 16 * PIECE
"""If more bytes than this are unread, they are skipped."""
_RECORD_START = re.compile(rb"^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3} [^\s,]+,", re.MULTILINE)


class LogFile:
    """Reads the CSV files in ``directory``, in the order in which they were written. ``position`` is the state file."""

    def __init__(self, directory: Path, position: Path) -> None:
        csv.field_size_limit(PIECE)
        self._directory, self._position = directory, position
        self._name, self._offset = "", 0
        self._unfinished: int | None = None
        self.skipped = 0
        """Bytes that were not read. The caller resets this."""
        with contextlib.suppress(OSError, ValueError):
            offset, name = position.read_text().split(" ", 1)
            self._name, self._offset = name, int(offset)
        self._saved = self._name, self._offset

    def read(self) -> list[Record]:
        """Return the complete records that were written since the last call."""
        try:
            offset = self._offset
            piece = self._piece()
            if self._offset == offset and self._advance():
                piece = self._piece()
        except OSError:
            return []
        rows = csv.reader(io.StringIO(piece.decode(errors="replace").replace("\0", ""), newline=""))
        records: list[Record] = []
        with contextlib.suppress(csv.Error):
            records += [from_row(row) for row in rows if len(row) >= FEWEST_COLUMNS]
        return records

    def save(self) -> None:
        """Store the position. Call this after the records have been handled."""
        if self._saved != (self._name, self._offset):
            self._saved = self._name, self._offset
            with contextlib.suppress(OSError):
                whole_files.write(self._position, f"{self._offset} {self._name}".encode())

    def _piece(self) -> bytes:
        file = self._directory / self._name
        if not file.is_file() or (size := file.stat().st_size) == self._offset:
            return b""
        if size < self._offset:
            self._offset = 0
        if size - self._offset > BACKLOG:
            self._skip(size - PIECE - self._offset)
        with file.open("rb") as stream:
            stream.seek(self._offset)
            data = stream.read(PIECE)
        first = _RECORD_START.search(data)
        start = first.start() if first else len(data)
        end = _end_of_records(data, start)
        if end == 0 and self._unfinished == self._offset:
            # The record is still incomplete, so a crash has cut it short, or it is longer than a piece.
            following = _RECORD_START.search(data, 1)
            start = end = following.start() if following else len(data) * (len(data) == PIECE)
        self._unfinished = None if end else self._offset
        self._skip(start)
        self._offset += end - start
        return data[start:end]

    def _skip(self, count: int) -> None:
        self._offset += count
        self.skipped += count

    def _advance(self) -> bool:
        """Go to the next file, or to the newest one on the first start. Return False if there is none."""
        with os.scandir(self._directory) as files:
            written = {file.name: file.stat() for file in files if file.name.endswith(".csv")}
        names = sorted(written, key=lambda name: written[name].st_mtime_ns)
        if not names or names[-1] == self._name:
            return False
        if self._name in names:
            self._name, self._offset = names[names.index(self._name) + 1], 0
        else:
            size = written[names[-1]].st_size
            self._name, self._offset = names[-1], size if size > PIECE else 0
        return True


def _end_of_records(data: bytes, start: int) -> int:
    """Return the position after the last line break that is outside quotes."""
    end, quotes = len(data), data.count(b'"', start)
    while (line_break := data.rfind(b"\n", start, end)) >= 0:
        quotes -= data.count(b'"', line_break, end)
        if quotes % 2 == 0:
            return line_break + 1
        end = line_break
    return start
