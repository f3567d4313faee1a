"""Conversion of a relation's changed blocks from PostgreSQL's format to WAL-G's.

Pure. From 17 on the server sends for a changed file ``INCREMENTAL.<name>``: magic, number of blocks, truncation
length, the block numbers, zeros up to a whole page, the pages. All blocks below the truncation length that are not
listed are as in the parent; blocks above it that are not listed are zeros.

WAL-G's form has magic, final size in bytes, number of blocks, block numbers, pages, and everything that is not listed
is as in the parent. So the zeros above have to be listed, or an older copy of those blocks would show through.
"""

from __future__ import annotations

import struct
from dataclasses import dataclass

PAGE = 8192
"""Bytes of a block."""

NAME = "INCREMENTAL."
"""Name prefix of files that the server sends as changed blocks."""

_SERVER_MAGIC = 0xD3AE1F0D
_SERVER_START = struct.Struct("<III")
_STORED_MAGIC = b"wi1\x55"
_STORED_START = struct.Struct("<4sQI")

SERVER_START_LENGTH = _SERVER_START.size
STORED_START_LENGTH = _STORED_START.size


@dataclass(frozen=True)
class Translation:
    """Replacement for the server's header. It is followed by ``zero_pages`` empty pages, then the server's pages.

    ``file_size`` is the size of the restored file in bytes.
    """

    header: bytes
    zero_pages: int
    pages: int
    file_size: int

    @property
    def length(self) -> int:
        """Bytes of the whole increment in WAL-G's form."""
        return len(self.header) + (self.zero_pages + self.pages) * PAGE


def server_header_length(start: bytes) -> int:
    """Return the header's length, given the first ``SERVER_START_LENGTH`` bytes. Raises ValueError."""
    magic, count, _ = _SERVER_START.unpack(start)
    if magic != _SERVER_MAGIC:
        raise ValueError(f"the server sent an increment of an unknown form ({magic:#x})")
    length: int = SERVER_START_LENGTH + 4 * count
    return length + -length % PAGE if count else length


def translate(header: bytes) -> Translation:
    """Convert the server's complete header."""
    _, count, truncation = _SERVER_START.unpack_from(header)
    blocks = struct.unpack_from(f"<{count}I", header, SERVER_START_LENGTH)
    total = max([truncation, *(block + 1 for block in blocks)])
    listed = set(blocks)
    zeros = [block for block in range(truncation, total) if block not in listed]
    start = _STORED_START.pack(_STORED_MAGIC, total * PAGE, len(zeros) + count)
    return Translation(start + struct.pack(f"<{len(zeros) + count}I", *zeros, *blocks), len(zeros), count, total * PAGE)


def parse_start(start: bytes) -> tuple[int, int]:
    """Final size of the file in bytes and number of blocks, from the first ``STORED_START_LENGTH`` bytes of a stored
    increment. As many block numbers follow, ``parse_blocks`` reads them. Raises ValueError."""
    magic, size, count = _STORED_START.unpack(start)
    if magic != _STORED_MAGIC:
        raise ValueError(f"a list of changed blocks begins with {magic!r}")
    return size, count


def parse_blocks(numbers: bytes) -> tuple[int, ...]:
    return struct.unpack(f"<{len(numbers) // 4}I", numbers)
