"""Tar archives as streams: headers to write, and a reader that holds one piece at a time.

The standard library's module does the same with several copies of each byte, which doubles the time of a restore. Its
``TarInfo`` is used for the headers.
"""

from __future__ import annotations

import tarfile
from collections.abc import Iterable, Iterator
from os import stat_result
from stat import S_ISDIR

from pgarchive.codec.compression import Piece
from pgarchive.errors import Damaged

BLOCK = 512
"""Block size in bytes. Headers and file contents are padded to a multiple of it."""

END = bytes(2 * BLOCK)
"""End-of-archive marker."""

_LONG_NAME = b"L"
_EXTENDED = b"x"


def header(name: str, state: stat_result) -> bytes:
    """Return the header of a file or directory. A long name takes more than one block."""
    member = tarfile.TarInfo(name)
    member.mode = state.st_mode & 0o7777
    member.uid, member.gid = state.st_uid, state.st_gid
    member.uname = member.gname = "postgres"
    member.mtime = int(state.st_mtime)
    if S_ISDIR(state.st_mode):
        member.type = tarfile.DIRTYPE
    else:
        member.size = state.st_size
    return to_bytes(member)


def to_bytes(member: tarfile.TarInfo) -> bytes:
    # The GNU format supports OpenShift's large user IDs and names of any length.
    return member.tobuf(tarfile.GNU_FORMAT, "utf-8", "surrogateescape")


def padding(size: int) -> int:
    """Bytes between the end of a file of this size and the next header."""
    return -size % BLOCK


def small_file(name: str, content: bytes) -> bytes:
    """A whole entry for content that did not come from a file."""
    member = tarfile.TarInfo(name)
    member.mode, member.size = 0o600, len(content)
    return to_bytes(member) + content + bytes(padding(len(content)))


class Reader:
    """Reads byte counts from a stream of pieces. ``name`` appears in error messages."""

    def __init__(self, name: str, pieces: Iterable[Piece]) -> None:
        self.name = name
        self.position = 0
        self._pieces = iter(pieces)
        self._piece = memoryview(b"")

    def some(self, limit: int) -> memoryview:
        """1 to ``limit`` bytes, without a copy; none at the end of the stream."""
        while not self._piece:
            piece = next(self._pieces, None)
            if piece is None:
                return self._piece
            self._piece = memoryview(piece)
        taken, self._piece = self._piece[:limit], self._piece[limit:]
        self.position += len(taken)
        return taken

    def exactly(self, count: int) -> bytes:
        """Raises Damaged when the stream ends before."""
        return b"".join(self.pieces(count))

    def pieces(self, count: int) -> Iterator[memoryview]:
        """Yield the next ``count`` bytes in chunks. Raises Damaged if the stream ends early."""
        while count:
            piece = self.some(count)
            if not piece:
                raise Damaged(f"{self.name}: ends in the middle of a file")
            count -= len(piece)
            yield piece

    def skip(self, count: int) -> None:
        for _ in self.pieces(count):
            pass


def members(reader: Reader) -> Iterator[tarfile.TarInfo]:
    """Yield each entry with its full name. The caller may read up to ``size`` bytes before the next entry.

    An archive from the replication protocol has no end marker.
    """
    long_name, extended = "", {}
    while block := bytes(reader.some(BLOCK)):
        block += reader.exactly(BLOCK - len(block))
        if not any(block):
            # The content must still be read to its end, which has the checksum of the compression.
            while reader.some(1 << 20):
                pass
            return
        try:
            member = tarfile.TarInfo.frombuf(block, "utf-8", "surrogateescape")
        except tarfile.HeaderError as error:
            raise Damaged(f"{reader.name}: {error} at byte {reader.position - BLOCK}") from None
        if member.type in (_LONG_NAME, _EXTENDED):
            content = reader.exactly(member.size)
            reader.skip(padding(member.size))
            if member.type == _LONG_NAME:
                long_name = content.rstrip(b"\0").decode("utf-8", "surrogateescape")
            else:
                extended = _extended_header(content)
            continue
        member.name = extended.get("path") or long_name or member.name
        member.size = int(extended.get("size") or member.size)
        long_name, extended = "", {}
        end = reader.position + member.size + padding(member.size)
        yield member
        reader.skip(end - reader.position)


def _extended_header(content: bytes) -> dict[str, str]:
    """PAX: ``<length> <key>=<value>\\n``, one after the other; the length counts itself."""
    facts = {}
    while content:
        length = int(content.partition(b" ")[0])
        key, _, value = content[:length].partition(b" ")[2].rstrip(b"\n").partition(b"=")
        facts[key.decode()] = value.decode("utf-8", "surrogateescape")
        content = content[length:]
    return facts
