"""Splits and builds the messages of PostgreSQL's protocol."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

MAX_BUFFERED = 2**20
"""Bytes of a message that are buffered. A longer one is passed on in pieces."""
_HEADER = 5


class Piece(NamedTuple):
    """A message, or a part of a long one. Only the first part has a ``kind``."""

    kind: str
    raw: bytes
    is_whole: bool

    @property
    def body(self) -> bytes:
        return self.raw[_HEADER:]

    def strings(self, count: int) -> list[bytes]:
        """Return the strings with which the body begins. Missing ones are empty."""
        return (self.body.split(b"\0", count) + [b""] * count)[:count]


def message(kind: str, body: bytes) -> bytes:
    return kind.encode() + (len(body) + 4).to_bytes(4) + body


class Splitter:
    """Splits one direction of a connection. Its first ``unread`` bytes are passed on without a kind."""

    def __init__(self, unread: int = 0) -> None:
        self._buffer = bytearray()
        self._unread = unread

    def add(self, data: bytes) -> Iterator[Piece]:
        self._buffer += data
        while self._buffer:
            if self._unread:
                rest = self._take(self._unread)
                self._unread -= len(rest)
                yield Piece("", rest, is_whole=False)
                continue
            length = max(_HEADER, 1 + int.from_bytes(self._buffer[1:_HEADER]))
            if len(self._buffer) < min(length, MAX_BUFFERED):
                return
            raw = self._take(min(length, MAX_BUFFERED))
            self._unread = length - len(raw)
            yield Piece(chr(raw[0]), raw, is_whole=not self._unread)

    def _take(self, count: int) -> bytes:
        taken = bytes(self._buffer[:count])
        del self._buffer[:count]
        return taken
