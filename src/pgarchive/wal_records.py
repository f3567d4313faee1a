"""A WAL parser for the records that can be recovery targets: commits, aborts and restore points.

Pure. A segment has pages, each with a header; the records go on from page to page as if there were none. A record
begins at a multiple of eight bytes and says its length. Layout: PostgreSQL's ``xlogrecord.h``, ``xlog_internal.h`` and
``xact.h``, unchanged from 12 to 18.
"""

from __future__ import annotations

import struct
from collections import deque
from collections.abc import Generator, Iterable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from google_crc32c import extend as crc32c

from pgarchive.names import Segment

PAGE = 8192
_PAGE_HEADER = struct.Struct("<HHIQI")
_SHORT, _LONG = 24, 40
"""Bytes of a page's header; the first page of a segment has the long one."""
_OVERWRITES = 0x08
"""Page flag: the record that should continue here was abandoned."""

_ALIGNMENT = 8
_LENGTH = struct.Struct("<I")
_RECORD = struct.Struct("<IIQBBxxI")
"""Length, transaction, previous record, information, resource manager, checksum."""
_MANAGER = 17
"""Offset of the resource manager."""
_LOG, _TRANSACTIONS = 0, 1
_LOG_KIND, _RESTORE_POINT = 0xF0, 0x70
_TRANSACTION_KIND = 0x70
_ENDS = (0x00, 0x20, 0x30, 0x40)
"""Kinds of records: commit, abort, and the same of a prepared transaction."""
_SHORT_DATA, _LONG_DATA, _ORIGIN, _TOP_TRANSACTION = 255, 254, 253, 252
_EPOCH = datetime(2000, 1, 1, tzinfo=UTC)


@dataclass(frozen=True)
class StopPoint:
    """The end of a transaction (``name`` is empty), or a restore point. ``lsn`` is where its record begins.

    ``transaction`` has 32 bits, and is 0 for one that was prepared.
    """

    lsn: int
    time: datetime
    transaction: int = 0
    name: str = ""


@dataclass(frozen=True)
class _Stretch:
    """The records of consecutive pages without the pages' headers. ``start`` is the first page's position, ``header``
    its header's length; ``remaining`` bytes at the beginning belong to a record that began earlier."""

    start: int
    header: int
    remaining: int
    content: bytes

    def position(self, offset: int) -> int:
        first = PAGE - self.header
        if offset < first:
            return self.start + self.header + offset
        pages, within = divmod(offset - first, PAGE - _SHORT)
        return self.start + (pages + 1) * PAGE + _SHORT + within


def _stretches(segment: Segment, content: bytes) -> Iterator[_Stretch]:
    """Split a segment wherever a crashed server abandoned a record. Usually there is one stretch."""
    start, remaining, pages = segment.start, 0, list[bytes]()
    for at in range(0, len(content), PAGE):
        _, flags, _, position, unfinished = _PAGE_HEADER.unpack_from(content, at)
        if position != segment.start + at:
            # Never written, or left from an earlier use of the file: the WAL ends here.
            break
        if pages and flags & _OVERWRITES:
            yield _Stretch(start, _header_length(start - segment.start), remaining, b"".join(pages))
            pages = []
        if not pages:
            start, remaining = position, unfinished
        pages.append(content[at + _header_length(at) : at + PAGE])
    if pages:
        yield _Stretch(start, _header_length(start - segment.start), remaining, b"".join(pages))


def _header_length(at: int) -> int:
    return _SHORT if at else _LONG


def is_written(page: bytes, position: int) -> bool:
    """True if this page, or its header, belongs at that position. A reused file still has its earlier pages."""
    return len(page) >= _PAGE_HEADER.size and _PAGE_HEADER.unpack_from(page)[3] == position


def is_full(content: bytes) -> bool:
    """True if the segment was filled. One that was switched early ends in zeros."""
    return any(content[-512:])


def has(segment: Segment, content: bytes, needle: bytes) -> bool:
    """True if the segment's records contain these bytes. This is much faster than parsing them."""
    return any(needle in stretch.content for stretch in _stretches(segment, content))


def stop_points(segments: Iterable[tuple[Segment, bytes]]) -> Iterator[StopPoint]:
    """Yield the stop points in consecutive segments, skipping records that are only partly within them."""
    unfinished: tuple[int, bytes] | None = None
    for segment, content in segments:
        for stretch in _stretches(segment, content):
            if unfinished and stretch.remaining:
                position, beginning = unfinished
                yield from _stop_point(position, beginning + stretch.content[: stretch.remaining])
            unfinished = yield from _records(stretch)


def last_record(segment: Segment, content: bytes) -> int | None:
    """Return the LSN of the segment's last complete record, or None."""
    for stretch in reversed(list(_stretches(segment, content))):
        for at, length in reversed(deque(_extents(stretch), PAGE)):
            if _is_intact(stretch.content[at : at + length]):
                return stretch.position(at)
    return None


def _is_intact(record: bytes) -> bool:
    """True if the checksum matches. The last page of a tail may have records that were still being written."""
    checksum = crc32c(crc32c(0, record[_RECORD.size :]), record[: _RECORD.size - 4])
    return len(record) >= _RECORD.size and checksum == _RECORD.unpack_from(record)[-1]


def _records(stretch: _Stretch) -> Generator[StopPoint, None, tuple[int, bytes] | None]:
    """Returns position and beginning of the record that goes on in the next segment."""
    content = stretch.content
    for at, length in _extents(stretch):
        if at + length > len(content):
            return stretch.position(at), content[at:]
        if content[at + _MANAGER] in (_TRANSACTIONS, _LOG):
            yield from _stop_point(stretch.position(at), content[at : at + length])
    return None


def _extents(stretch: _Stretch) -> Iterator[tuple[int, int]]:
    """Offset and length of each record that begins here; the last one may go on elsewhere."""
    at = stretch.remaining + -stretch.remaining % _ALIGNMENT
    while at < len(stretch.content):
        (length,) = _LENGTH.unpack_from(stretch.content, at)
        if length < _RECORD.size:
            # Zeros fill a segment that was left early.
            return
        yield at, length
        at += length + -length % _ALIGNMENT


def _stop_point(position: int, record: bytes) -> Iterator[StopPoint]:
    """Yield the record's stop point, if it is one."""
    if not _is_intact(record):
        return
    _, transaction, _, information, manager, _ = _RECORD.unpack_from(record)
    if manager == _TRANSACTIONS and information & _TRANSACTION_KIND in _ENDS:
        yield StopPoint(position, _time(_data(record)), transaction)
    elif manager == _LOG and information & _LOG_KIND == _RESTORE_POINT:
        data = _data(record)
        yield StopPoint(position, _time(data), name=data[8:].partition(b"\0")[0].decode("utf-8", "replace"))


def _data(record: bytes) -> bytes:
    """The record's own data. These kinds of records refer to no blocks, so few headers can come before it."""
    at = _RECORD.size
    while at < len(record):
        kind = record[at]
        if kind == _SHORT_DATA:
            return record[at + 2 :]
        if kind == _LONG_DATA:
            return record[at + 5 :]
        at += {_ORIGIN: 3, _TOP_TRANSACTION: 5}.get(kind, len(record))
    return bytes(8)


def _time(data: bytes) -> datetime:
    (microseconds,) = struct.unpack_from("<q", data)
    return _EPOCH + timedelta(microseconds=microseconds)
