"""Selects records of PostgreSQL's ``csvlog``, and shows them as text."""

from __future__ import annotations

import contextlib
import csv
import re
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from itertools import dropwhile

from pgjobs.queries import LogArguments, LogExcerpt
from pgjobs.values import parse_time

PIECE = 4 << 20
"""Number of bytes that are read first from the end of the log."""
SEVERITIES = ("DEBUG", "INFO", "NOTICE", "LOG", "WARNING", "ERROR", "FATAL", "PANIC")

_TIME, _ROLE, _DATABASE, _PID, _SEVERITY, _MESSAGE, _DETAIL, _HINT = 0, 1, 2, 3, 11, 13, 14, 15
_START_OF_RECORD = re.compile(r"\d{4}-\d\d-\d\d [\d:.]+ [^,\s]+,")
_LONGEST_FIELD = 1 << 30


class Search:
    """Keeps the last records that match. Files must be added in chronological order."""

    def __init__(self, arguments: LogArguments) -> None:
        self._arguments = arguments
        self._lesser = SEVERITIES[: SEVERITIES.index(arguments.severity)] if arguments.severity else ()
        self._kept: deque[str] = deque(maxlen=arguments.lines)
        self._matches = self._plain_lines = self._undated = 0
        self._oldest = ""

    def add_csv(self, lines: Iterable[str], *, is_cut: bool) -> None:
        """Add a CSV file. If it ``is_cut``, it may begin within a record."""
        if is_cut:
            lines = dropwhile(lambda line: not _START_OF_RECORD.match(line), lines)
        for row in _rows(lines):
            self._oldest = self._oldest or row[_TIME]
            if self._is_match(row):
                self._keep(_text(row))

    def add_plain(self, lines: Iterable[str]) -> None:
        """Add what the server wrote to standard error. These lines have no fields, so no filter matches them."""
        for line in lines:
            if self._arguments.has_filter:
                self._plain_lines += 1
            else:
                self._keep(line.rstrip("\r\n"))

    def excerpt(self, *, has_read_all: bool) -> LogExcerpt:
        return LogExcerpt(
            records=list(self._kept),
            has_earlier=self._matches > len(self._kept),
            is_complete=has_read_all or bool(self._is_too_old(self._oldest)),
            oldest=self._oldest,
            plain_lines=self._plain_lines,
            undated=self._undated,
        )

    def _keep(self, record: str) -> None:
        self._kept.append(record)
        self._matches += 1

    def _is_match(self, row: Sequence[str]) -> bool:
        """A record whose time or severity is not understood matches, so that a filter never hides it by mistake."""
        if row[_SEVERITY] in self._lesser or self._arguments.role not in ("", row[_ROLE]):
            return False
        is_too_old = self._is_too_old(row[_TIME])
        if is_too_old is None:
            self._undated += 1
        return not is_too_old

    def _is_too_old(self, timestamp: str) -> bool | None:
        """None if the zone is an abbreviation other than UTC, because those are ambiguous."""
        if self._arguments.since is None:
            return False
        clock, _, zone = timestamp.rpartition(" ")
        time = parse_time(clock + ("Z" if zone in ("UTC", "GMT") else zone))
        return time.timestamp() < self._arguments.since if time else None


def _rows(lines: Iterable[str]) -> Iterator[Sequence[str]]:
    """Yield the complete rows. A crash can leave null bytes in a file."""
    # With Python's default limit, a long statement would hide all records after it.
    csv.field_size_limit(_LONGEST_FIELD)
    with contextlib.suppress(csv.Error):
        yield from (row for row in csv.reader(line.replace("\0", "") for line in lines) if len(row) > _HINT)


def _text(row: Sequence[str]) -> str:
    session = f" {row[_ROLE]}@{row[_DATABASE]}" if row[_ROLE] else ""
    lines = [f"{row[_TIME]} [{row[_PID]}]{session} {row[_SEVERITY]}:  {row[_MESSAGE]}"]
    lines += (f"\t{title}:  {row[at]}" for title, at in (("DETAIL", _DETAIL), ("HINT", _HINT)) if row[at])
    return "\n".join(lines)
