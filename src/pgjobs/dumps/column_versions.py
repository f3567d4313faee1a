"""Removes PostgreSQL's internal column option ``pg_attver`` from dumps.

Servers since November 2026 give it to each new column. Their pg_dump hides it, but an earlier pg_dump prints it like an
option of the user, and an earlier server rejects it. It has no meaning on another server.

Invariant: all other bytes stay as they are, including rows, comments and function bodies that quote such a statement.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator

from pgjobs.sql_quoting import NAME

OPTION = "pg_attver"
_SET_OPTIONS = re.compile(
    rf"(?P<head>ALTER (FOREIGN )?TABLE ONLY {NAME}(\.{NAME})? ALTER COLUMN {NAME} SET \()"
    r"(?P<options>[^()]*)(?P<tail>\)(;\n)?)"
)
_OTHER_LINES = (b"\n", b"-", b"\\")
"""The first bytes of an empty line, a comment and a command of psql."""
_END_OR_QUOTE = re.compile(rb""";\n|'|"|\$[_X]*\$""")
"""pg_dump doubles each quote in a string, puts no comment into a statement, and builds dollar quotes from _ and X."""
_END_OF_ROWS = b"\n\\.\n"


def without_version(statement: str) -> str:
    """Return a statement of pg_dump without the option. The result is empty if it sets nothing else."""
    found = _SET_OPTIONS.fullmatch(statement)
    if not found:
        return statement
    kept = [option for option in found["options"].split(", ") if not option.startswith(f"{OPTION}=")]
    return found["head"] + ", ".join(kept) + found["tail"] if kept else ""


def without_versions(script: Iterable[bytes], edit: Callable[[str], str] = str) -> Iterator[bytes]:
    """Yield the unedited output of pg_dump, pg_dumpall or pg_restore without the option.

    ``edit`` may replace each statement but ``COPY``. It gets a body with ``BEGIN ATOMIC`` in several parts.
    """
    versions = VersionFilter(edit)
    yield from filter(None, map(versions.feed, script))
    if rest := versions.rest():
        yield rest


class VersionFilter:
    """Filters a script that arrives in pieces, which may end anywhere. It holds back at most one statement."""

    def __init__(self, edit: Callable[[str], str] = str) -> None:
        self._edit = edit
        self._buffer = b""
        self._position = 0
        self._in_rows = False

    def feed(self, piece: bytes) -> bytes:
        """Return the output that this piece completes."""
        self._buffer = self.rest() + piece
        self._position = 0
        return b"".join(iter(self._next_part, None))

    def rest(self) -> bytes:
        """Return the bytes that were held back. They follow the last output."""
        return self._buffer[self._position :]

    def _next_part(self) -> bytes | None:
        return self._rows() if self._in_rows else self._statement()

    def _statement(self) -> bytes | None:
        end = _end_of_statement(self._buffer, self._position)
        if not end:
            return None
        if self._buffer.startswith(b"COPY ", self._position):
            self._in_rows = True
            return self._take(end - 1)  # without rows, this line break begins their end
        text = self._take(end).decode(errors="surrogateescape")
        return self._edit(without_version(text)).encode(errors="surrogateescape")

    def _rows(self) -> bytes | None:
        end = self._buffer.find(_END_OF_ROWS, self._position)
        if end >= 0:
            self._in_rows = False
            return self._take(end + len(_END_OF_ROWS))
        certain = len(self._buffer) - len(_END_OF_ROWS)
        return self._take(certain) if certain > self._position else None

    def _take(self, end: int) -> bytes:
        taken = self._buffer[self._position : end]
        self._position = end
        return taken


def _end_of_statement(script: bytes, position: int) -> int:
    """Return the end of the statement or other line that starts here, or 0 if it is incomplete."""
    if script.startswith(_OTHER_LINES, position):
        return script.find(b"\n", position) + 1
    while found := _END_OR_QUOTE.search(script, position):
        if found[0] == b";\n":
            return found.end()
        closing = script.find(found[0], found.end())
        if closing < 0:
            break
        position = closing + len(found[0])
    return 0
