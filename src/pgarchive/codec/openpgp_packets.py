"""Extracts the content of a decrypted OpenPGP message (RFC 9580, sections 4.2, 5.6 and 5.9).

``gpg`` could do this, but it removes each carriage return from content that is marked as text. WAL-G marks its
compressed bytes so. Signatures are not verified.
"""

from __future__ import annotations

import bz2
import zlib
from collections import deque
from collections.abc import Iterable, Iterator

from pgarchive.codec.compression import Piece
from pgarchive.codec.tar import Reader
from pgarchive.errors import Damaged
from pgarchive.store import CHUNK

_COMPRESSED, _LITERAL = 8, 11
_UNCOMPRESSED, _ZIP, _ZLIB, _BZIP2 = range(4)
_NAME = "the decrypted message"


def literal_content(message: Iterable[Piece]) -> Iterator[bytes]:
    """Yield the stored bytes unchanged, and read the message to its end. Raises Damaged."""
    reader, has_content = Reader(_NAME, message), False
    while first := reader.some(1):
        tag, body = _packet(first[0], reader)
        if tag in (_COMPRESSED, _LITERAL):
            has_content = True
            yield from _literal(body) if tag == _LITERAL else literal_content(_decompressed(body))
        deque(body, maxlen=0)
    if not has_content:
        raise Damaged(f"{_NAME} has no content")


def _packet(first: int, reader: Reader) -> tuple[int, Iterator[Piece]]:
    """Return the tag and the body of the packet that begins with this byte."""
    if not first & 0x80:
        raise Damaged(f"{_NAME} is no sequence of packets")
    if first & 0x40:
        return first & 0x3F, _body_in_parts(reader)
    tag, length_type = first >> 2 & 0x0F, first & 0x03
    if length_type == 3:
        return tag, _rest(reader)
    return tag, reader.pieces(int.from_bytes(reader.exactly(1 << length_type)))


def _body_in_parts(reader: Reader) -> Iterator[Piece]:
    while 224 <= (length := reader.exactly(1)[0]) < 255:
        yield from reader.pieces(1 << (length & 0x1F))
    if length == 255:
        length = int.from_bytes(reader.exactly(4))
    elif length >= 192:
        length = ((length - 192) << 8) + reader.exactly(1)[0] + 192
    yield from reader.pieces(length)


def _rest(reader: Reader) -> Iterator[Piece]:
    while piece := reader.some(CHUNK):
        yield piece


def _literal(body: Iterable[Piece]) -> Iterator[bytes]:
    """Skip the format, the file name and the time. Small parts are joined."""
    reader, joined = Reader(_NAME, body), bytearray()
    _, name_length = reader.exactly(2)
    reader.skip(name_length + 4)
    for piece in _rest(reader):
        joined += piece
        if len(joined) >= CHUNK:
            yield bytes(joined)
            joined.clear()
    yield bytes(joined)


def _decompressed(body: Iterable[Piece]) -> Iterator[Piece]:
    reader = Reader(_NAME, body)
    (method,) = reader.exactly(1)
    if method == _UNCOMPRESSED:
        return _rest(reader)
    if method in (_ZIP, _ZLIB):
        return _inflated(_rest(reader), -zlib.MAX_WBITS if method == _ZIP else zlib.MAX_WBITS)
    if method == _BZIP2:
        return _from_bzip2(_rest(reader))
    raise Damaged(f"{_NAME} has the unknown compression {method}")


def _inflated(pieces: Iterable[Piece], window: int) -> Iterator[bytes]:
    stream = zlib.decompressobj(window)
    try:
        for piece in pieces:
            yield stream.decompress(piece, CHUNK)
            while stream.unconsumed_tail and not stream.eof:
                yield stream.decompress(stream.unconsumed_tail, CHUNK)
        yield stream.flush()
    except zlib.error as error:
        raise Damaged(f"{_NAME}: {error}") from None


def _from_bzip2(pieces: Iterable[Piece]) -> Iterator[bytes]:
    stream = bz2.BZ2Decompressor()
    for piece in pieces:
        try:
            yield stream.decompress(piece, CHUNK)
            while not stream.needs_input and not stream.eof:
                yield stream.decompress(b"", CHUNK)
        except (OSError, EOFError) as error:
            raise Damaged(f"{_NAME}: {error}") from None
