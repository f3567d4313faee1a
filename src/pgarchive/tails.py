"""Tails: the written parts of WAL segments that are not complete yet. WAL-G ignores their directory.

A tail is stored in pieces of whole pages. Each piece begins with the last page of the one before it, which may have
grown since. The first piece begins at byte 0, and its time names the series. Of several series, the latest counts.

Invariant: only a recovery that ends with the archive reads tails. A standby would keep one as if it were complete.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import takewhile

from pgarchive.codec.codec import Codec, split_name
from pgarchive.errors import Damaged, Missing, Refused
from pgarchive.store import Store
from pgarchive.store.concurrency import REQUESTS_AT_ONCE

DIRECTORY = "wal_tails"
_NAME = re.compile(rf"{DIRECTORY}/([0-9A-F]{{24}})_(\d+)_(\d+)_([0-9A-F]{{8}})_([0-9A-F]{{8}})")
_SEGMENT_SIZE = slice(32, 36)
"""Where the first page of a segment states its size."""


@dataclass(frozen=True)
class Piece:
    """The bytes from ``start`` to ``end`` of a segment. With earlier pieces, it has all WAL written before ``time``.

    ``series`` and ``time`` are milliseconds since 1970, by the server's clock. ``suffix`` shows the compression.
    """

    segment: str
    series: int
    time: int
    start: int
    end: int
    suffix: str = ""

    @property
    def name(self) -> str:
        return f"{DIRECTORY}/{self.segment}_{self.series}_{self.time}_{self.start:08X}_{self.end:08X}{self.suffix}"

    @property
    def covers(self) -> datetime:
        return datetime.fromtimestamp(self.time / 1000, UTC)


def listed(store: Store, since: str = "") -> Iterator[Piece]:
    """Yield all pieces, or those from the segment ``since`` on. Raises Unavailable."""
    # A bucket policy that is older than tails may deny their directory. Then there are none.
    with contextlib.suppress(Refused):
        for stored in store.tree(DIRECTORY, f"{DIRECTORY}/{since}" if since else ""):
            plain, _ = split_name(stored.name)
            if name := _NAME.fullmatch(plain):
                numbers = (int(name[2]), int(name[3]), int(name[4], 16), int(name[5], 16))
                yield Piece(name[1], *numbers, suffix=stored.name.removeprefix(plain))


def of_segment(store: Store, segment: str) -> Iterator[Piece]:
    """Yield the pieces of one segment. Raises Unavailable."""
    return takewhile(lambda piece: piece.segment == segment, listed(store, segment))


def joined(pieces: Iterable[Piece]) -> Mapping[str, Sequence[Piece]]:
    """Return, by segment, the pieces of its latest series that follow each other from byte 0 on. Pure."""
    series: dict[tuple[str, int], list[Piece]] = {}
    for piece in sorted(pieces, key=lambda piece: (piece.end, piece.time)):
        earlier = series.setdefault((piece.segment, piece.series), [])
        if piece.start <= (earlier[-1].end if earlier else 0):
            earlier.append(piece)
    return {found[-1].segment: found for found in sorted(filter(None, series.values()), key=lambda one: one[-1].time)}


def broken(pieces: Sequence[Piece]) -> Mapping[str, str]:
    """Return, by segment, the problem of each tail that has pieces after a missing one. Pure."""
    lasts = {segment: found[-1] for segment, found in joined(pieces).items()}
    return {
        piece.segment: f"the archive lacks a piece of {DIRECTORY}/{piece.segment}"
        for piece in pieces
        if piece.segment not in lasts or piece.time > lasts[piece.segment].time
    }


def read(store: Store, codec: Codec, segment: str, until: datetime | None = None) -> bytearray:
    """Return a tail, or its pieces ``until`` a time, filled with zeros. Raises Missing, Damaged, Unavailable."""
    pieces = [piece for piece in _series(store, segment) if until is None or piece.covers <= until]
    if not pieces:
        raise Missing(f"{segment} is not in {store}")
    whole = bytearray()
    for piece, content in _contents(store, codec, pieces):
        whole[piece.start :] = content
    whole += bytes(max(0, int.from_bytes(whole[_SEGMENT_SIZE], "little") - len(whole)))
    return whole


def last_sound(store: Store, codec: Codec, segment: str) -> Piece | None:
    """Return the last piece up to which a segment's tail can be read. Raises Unavailable."""
    last = None
    with contextlib.suppress(Damaged, Missing):
        for piece, _ in _contents(store, codec, _series(store, segment)):
            last = piece
    return last


def _series(store: Store, segment: str) -> Sequence[Piece]:
    return joined(of_segment(store, segment)).get(segment, ())


def _contents(store: Store, codec: Codec, pieces: Sequence[Piece]) -> Iterator[tuple[Piece, bytes]]:
    def content_of(piece: Piece) -> bytes:
        content = b"".join(codec.decode(piece.name, store.read(piece.name)))
        if len(content) != piece.end - piece.start:
            raise Damaged(f"{piece.name} has {len(content)} bytes instead of {piece.end - piece.start}")
        return content

    with ThreadPoolExecutor(REQUESTS_AT_ONCE, "tail") as threads:
        yield from zip(pieces, threads.map(content_of, pieces), strict=True)
