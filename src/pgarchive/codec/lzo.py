"""Reading lzop files, the compression of archives that WAL-E wrote.

A header, then blocks with their sizes and checksums, then four zero bytes. Numbers are big endian.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Iterable, Iterator

from pgarchive.errors import Damaged

MAGIC = b"\x89LZO\x00\r\n\x1a\n"
_ADLER_PLAIN, _ADLER_PACKED, _CRC_PLAIN, _CRC_PACKED = 0x1, 0x2, 0x100, 0x200
_EXTRA, _FILTER = 0x40, 0x800
_WITH_HIGH_TIME = 0x0940
_LARGEST_BLOCK = 64 << 20


class _Source:
    """Reads exact byte counts from pieces of any size."""

    def __init__(self, content: Iterable[bytes]) -> None:
        self._content = iter(content)
        self._buffer = bytearray()

    def take(self, count: int) -> bytes:
        while len(self._buffer) < count:
            piece = next(self._content, None)
            if piece is None:
                raise Damaged("the compressed content ends too early")
            self._buffer += piece
        taken = bytes(self._buffer[:count])
        del self._buffer[:count]
        return taken

    def number(self) -> int:
        return int.from_bytes(self.take(4), "big")


def decompress(content: Iterable[bytes]) -> Iterator[bytes]:
    """Raises Damaged."""
    source = _Source(content)
    flags = _read_header(source)
    while size := source.number():
        yield _read_block(source, size, flags)


def _read_header(source: _Source) -> int:
    """Returns the flags, which say what checksums the blocks have."""
    if source.take(len(MAGIC)) != MAGIC:
        raise Damaged("the content is not compressed by lzop")
    version, _library, _needed, _method, _level = struct.unpack(">HHHBB", source.take(8))
    flags = source.number()
    if flags & _FILTER:
        source.take(4)
    source.take(12 if version >= _WITH_HIGH_TIME else 8)
    source.take(source.take(1)[0])
    source.take(4)
    if flags & _EXTRA:
        source.take(source.number() + 4)
    return flags


def _read_block(source: _Source, size: int, flags: int) -> bytes:
    import lzallright

    packed_size = source.number()
    if max(size, packed_size) > _LARGEST_BLOCK:
        raise Damaged("a compressed block has an impossible size")
    adler = source.number() if flags & _ADLER_PLAIN else None
    crc = source.number() if flags & _CRC_PLAIN else None
    if packed_size < size:
        source.take(4 * (bool(flags & _ADLER_PACKED) + bool(flags & _CRC_PACKED)))
    block = source.take(packed_size)
    if packed_size < size:
        try:
            block = bytes(lzallright.LZOCompressor.decompress(block, output_size_hint=size))
        except Exception as error:  # The library's own; its type is not published.
            raise Damaged(f"a compressed block cannot be read ({error})") from None
    if len(block) != size or (adler not in (None, zlib.adler32(block))) or (crc not in (None, zlib.crc32(block))):
        raise Damaged("a compressed block has the wrong checksum or size")
    return block
