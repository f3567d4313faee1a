"""A streaming WAL parser for the records that carry a time.

Pure. A segment has pages, each with a header; the records go on from page to page as if there were none. A record
begins at a multiple of eight bytes and says its length. Layout: PostgreSQL's ``xlogrecord.h``, ``xlog_internal.h``,
``pg_control.h`` and ``xact.h``.
"""

from __future__ import annotations

import struct
from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from enum import Enum, auto

from google_crc32c import extend as crc32c

from pgarchive.names import Segment

Pieces = Iterable[bytes | bytearray]

PAGE = 8192
_PAGE_HEADER = struct.Struct("<HHIQI")
LONG_HEADER = struct.Struct("<HHIQIIQ")
"""The first page of a segment: magic, flags, timeline, address, remaining length, padding, system identifier."""
_SHORT, FIRST_RECORD = 24, 40
"""Bytes of a page's header; the first page of a segment has the long one."""

_ALIGNMENT = 8
_LENGTH, _TIME = struct.Struct("<I"), struct.Struct("<q")
_RECORD = struct.Struct("<IIQBBxxI")
"""Length, transaction, previous record, information, resource manager, checksum."""
_INFORMATION, _MANAGER = 16, 17
_LOG, _TRANSACTIONS = 0, 1
_LONG_DATA, _ORIGIN, _TOP_TRANSACTION = 254, 253, 252
_PREPARED_AT, _CHECKPOINT_TIME = 16, -24
"""Offsets in a record's data. That of a checkpoint counts from the end, because earlier fields differ by version."""
_EPOCH = datetime(2000, 1, 1, tzinfo=UTC)


class Kind(Enum):
    """The kinds of records that carry a time."""

    COMMIT = auto()
    ABORT = auto()
    PREPARE = auto()
    RESTORE_POINT = auto()
    CHECKPOINT = auto()
    PROMOTION = auto()


_OF_LOG = {0x00: Kind.CHECKPOINT, 0x10: Kind.CHECKPOINT, 0x70: Kind.RESTORE_POINT, 0x90: Kind.PROMOTION}
_OF_TRANSACTIONS = {0x00: Kind.COMMIT, 0x10: Kind.PREPARE, 0x20: Kind.ABORT, 0x30: Kind.COMMIT, 0x40: Kind.ABORT}


@dataclass(frozen=True, slots=True)
class Mark:
    """A record from ``lsn`` to ``end``. Every commit that was acknowledged before ``time`` precedes it.

    ``transaction`` has 32 bits, and is 0 at the end of one that was prepared. ``name`` is that of a restore point.
    """

    lsn: int
    end: int
    time: datetime
    kind: Kind
    transaction: int = 0
    name: str = ""


def system_identifier(segment: bytes) -> int | None:
    """Return the system identifier from a segment's first page, or None if this is not a first page."""
    if len(segment) < LONG_HEADER.size:
        return None
    _, flags, _, _, _, _, identifier = LONG_HEADER.unpack_from(segment)
    # XLP_LONG_HEADER
    return int(identifier) if flags & 2 else None


def is_written(page: bytes, position: int) -> bool:
    """True if this page, or its header, belongs at that position. A reused file still has its earlier pages."""
    return len(page) >= _PAGE_HEADER.size and _PAGE_HEADER.unpack_from(page)[3] == position


def has(segment: Segment, pieces: Pieces, needle: bytes) -> bool:
    """True if the records contain these bytes. This is much faster than parsing them."""
    overlap = b""
    for _, _, content in _pages(segment, pieces):
        if needle in overlap + content:
            return True
        overlap = content[-len(needle) :]
    return False


def marks(segment: Segment, pieces: Pieces, *, is_tail: bool = False) -> Iterator[Mark]:
    """Yield the marks that begin in a segment. ``pieces`` may go on with the next ones, in which the last mark may end.

    A tail may have a record that was still being written. Recovery ends there, even if complete ones follow.
    """
    for lsn, end, record in _records(segment, pieces):
        if is_tail and not _is_intact(record):
            return
        if (kind := _kind(record)) and _is_intact(record):
            data = _data(record)
            name = data[8:].partition(b"\0")[0].decode("utf-8", "replace") if kind is Kind.RESTORE_POINT else ""
            yield Mark(lsn, end, _time(kind, data), kind, _RECORD.unpack_from(record)[1], name)


def positions(segment: Segment, pieces: Pieces) -> Iterator[int]:
    """Yield the LSN of each record that begins in the segment."""
    return (lsn for lsn, _, _ in _records(segment, pieces))


def last_record(segment: Segment, content: bytes) -> int | None:
    """Return the LSN of the segment's last complete record, or None."""
    last = deque(_records(segment, [content]), PAGE)
    return next((lsn for lsn, _, record in reversed(last) if _is_intact(record)), None)


def _pages(segment: Segment, pieces: Pieces) -> Iterator[tuple[int, int, bytes]]:
    """Yield each written page without its header: its LSN, the bytes that an earlier record lacks, its content."""
    position, rest = segment.start, b""
    for piece in pieces:
        content = rest + piece if rest else piece
        whole = len(content) - len(content) % PAGE
        for at in range(0, whole, PAGE):
            _, _, _, address, remaining = _PAGE_HEADER.unpack_from(content, at)
            if address != position:
                # Never written, or left from an earlier use of the file: the WAL ends here.
                return
            header = _SHORT if position % segment.size else FIRST_RECORD
            yield position + header, remaining, bytes(content[at + header : at + PAGE])
            position += PAGE
        rest = bytes(content[whole:])


def _records(segment: Segment, pieces: Pieces) -> Iterator[tuple[int, int, bytes]]:
    """Yield start, end and bytes of each record that begins in the segment. The last one may be cut off."""
    start, begun = 0, list[bytes]()
    for lsn, remaining, content in _pages(segment, pieces):
        size = len(content)
        if begun:
            begun.append(content[:remaining])
        if remaining <= size:
            # If nothing remains, a crashed server has abandoned the record.
            if begun and remaining:
                yield start, lsn + remaining, b"".join(begun)
            begun = []
        at = remaining + -remaining % _ALIGNMENT if lsn < segment.end else size
        while at < size:
            (length,) = _LENGTH.unpack_from(content, at)
            if length < _RECORD.size:
                # Zeros fill a segment that was left early.
                return
            if at + length > size:
                start, begun = lsn + at, [content[at:]]
            else:
                yield lsn + at, lsn + at + length, content[at : at + length]
            at += length + -length % _ALIGNMENT
        if lsn + size >= segment.end and not _may_be_mark(b"".join(begun[:2])):
            break
    if begun:
        yield start, segment.end, b"".join(begun)


def _may_be_mark(beginning: bytes) -> bool:
    return 0 < len(beginning) <= _MANAGER or _kind(beginning) is not None


def _kind(record: bytes) -> Kind | None:
    manager = record[_MANAGER] if len(record) > _MANAGER else None
    if manager == _TRANSACTIONS:
        return _OF_TRANSACTIONS.get(record[_INFORMATION] & 0x70)
    return _OF_LOG.get(record[_INFORMATION] & 0xF0) if manager == _LOG else None


def _is_intact(record: bytes) -> bool:
    checksum = crc32c(crc32c(0, record[_RECORD.size :]), record[: _RECORD.size - 4])
    return len(record) >= _RECORD.size and checksum == _RECORD.unpack_from(record)[-1]


def _data(record: bytes) -> bytes:
    """The record's own data. These kinds of records refer to no blocks, so few headers can come before it."""
    at = _RECORD.size
    while record[at] in (_ORIGIN, _TOP_TRANSACTION):
        at += 3 if record[at] == _ORIGIN else 5
    return record[at + (5 if record[at] == _LONG_DATA else 2) :]


def _time(kind: Kind, data: bytes) -> datetime:
    if kind is Kind.CHECKPOINT:
        return datetime.fromtimestamp(_TIME.unpack_from(data, _CHECKPOINT_TIME)[0], UTC)
    (microseconds,) = _TIME.unpack_from(data, _PREPARED_AT if kind is Kind.PREPARE else 0)
    return _EPOCH + timedelta(microseconds=microseconds)
