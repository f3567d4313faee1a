"""Selects records of PostgreSQL's ``csvlog``, and shows them as text."""

from __future__ import annotations

import contextlib
import csv
import re
from collections import deque
from collections.abc import Iterable, Iterator
from itertools import dropwhile

from pgjobs.log_records import FEWEST_COLUMNS, SEVERITIES, Record, as_text, from_row, time_of, with_routine
from pgjobs.queries import LogArguments, LogExcerpt

PIECE = 4 << 20
"""Number of bytes that are read first from the end of the log."""

_START_OF_RECORD = re.compile(r"\d{4}-\d\d-\d\d [\d:.]+ [^,\s]+,")
_LONGEST_FIELD = 1 << 30


class Search:
    """Keeps the last records that match. Files must be added in chronological order."""

    def __init__(self, arguments: LogArguments) -> None:
        self._arguments = arguments
        self._lesser = SEVERITIES[: SEVERITIES.index(arguments.severity)] if arguments.severity else ()
        self._kept: deque[Record | str] = deque(maxlen=arguments.lines)
        self._matches = self._plain_lines = self._undated = self._routine = 0
        self._oldest: Record = {}

    def add_csv(self, lines: Iterable[str], *, is_cut: bool) -> None:
        """Add a CSV file. If it ``is_cut``, it may begin within a record."""
        if is_cut:
            lines = dropwhile(lambda line: not _START_OF_RECORD.match(line), lines)
        for record, is_routine in with_routine(_records(lines), self._arguments.superuser):
            self._oldest = self._oldest or record
            if not self._is_match(record):
                continue
            if is_routine and self._arguments.hides_routine:
                self._routine += 1
            else:
                self._keep(record)

    def add_plain(self, lines: Iterable[str]) -> None:
        """Add what the server wrote to standard error. These lines have no fields, so no filter matches them."""
        for line in lines:
            if self._arguments.has_filter:
                self._plain_lines += 1
            else:
                self._keep(line.rstrip("\r\n"))

    def excerpt(self, *, has_read_all: bool) -> LogExcerpt:
        return LogExcerpt(
            records=[one if isinstance(one, str) else as_text(one) for one in self._kept],
            has_earlier=self._matches > len(self._kept),
            is_complete=has_read_all or bool(self._is_too_old(self._oldest)),
            oldest=str(self._oldest.get("timestamp", "")),
            plain_lines=self._plain_lines,
            undated=self._undated,
            routine=self._routine,
        )

    def _keep(self, record: Record | str) -> None:
        self._kept.append(record)
        self._matches += 1

    def _is_match(self, record: Record) -> bool:
        """A record whose time or severity is not understood matches, so that a filter never hides it by mistake."""
        if record.get("error_severity") in self._lesser or self._arguments.role not in ("", record.get("user")):
            return False
        is_too_old = self._is_too_old(record)
        if is_too_old is None:
            self._undated += 1
        return not is_too_old

    def _is_too_old(self, record: Record) -> bool | None:
        """None if the offset of the record's time zone is unknown."""
        if self._arguments.since is None:
            return False
        time = time_of(record)
        return time.timestamp() < self._arguments.since if time else None


def _records(lines: Iterable[str]) -> Iterator[Record]:
    """Yield the complete records. A crash can leave null bytes in a file."""
    # With Python's default limit, a long statement would hide all records after it.
    csv.field_size_limit(_LONGEST_FIELD)
    rows = csv.reader(line.replace("\0", "") for line in lines)
    with contextlib.suppress(csv.Error):
        yield from (from_row(row) for row in rows if len(row) >= FEWEST_COLUMNS)
