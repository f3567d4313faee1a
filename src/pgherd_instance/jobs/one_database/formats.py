"""Turns a dump of any format into plain SQL. The content decides, because a pipe has no name.

Only a directory or a zip file is stored, because it cannot be read in order. pg_restore never connects to a server.
"""

from __future__ import annotations

import bz2
import io
import itertools
import lzma
import os
import re
import tarfile
import tempfile
import zipfile
import zlib
from collections.abc import Iterable, Iterator
from functools import partial
from pathlib import Path
from typing import IO, Any

from pgarchive.codec.compression import decompress, decompress_frames
from pgarchive.errors import Damaged
from pgherd_instance.jobs.one_database.server import ProgramError, Server, output
from pgherd_instance.system.errors import InstanceError
from pgjobs.dumps.protocol import CHUNK

HEAD = 1 << 16
_COMPRESSIONS = {
    b"\x1f\x8b": partial(decompress, "gz"),
    b"\x28\xb5\x2f\xfd": partial(decompress, "zst"),
    b"\x04\x22\x4d\x18": partial(decompress, "lz4"),
    b"BZh": partial(decompress_frames, bz2.BZ2Decompressor),
    b"\xfd7zXZ": partial(decompress_frames, lzma.LZMADecompressor),
}
_TAR_OF_PG_DUMP = re.compile(rb"toc\.dat\0{93}.{8}0*4000[ \0]+0*2000", re.DOTALL)
"""pg_dump gives its members this user and group. Any other tar file may hold a directory."""
_FIRST_LARGE_OBJECT = re.compile(rb"\s*+[+-]?\d*+\s*+([^\s\0]{0,1023})")
_LAYERS = 5
_LARGEST_CONTENTS = 128 << 20
_OUTSIDE = re.compile(rb"[\x00-\x08][./]*\.\./")
"""A path in ``toc.dat`` that leaves the folder, after the last of the four bytes of its length."""


def plain(server: Server, content: Iterable[bytes], folder: Path) -> Iterator[bytes]:
    """Yield the SQL. ``folder`` takes temporary files. Raises InstanceError."""
    try:
        yield from _unwrapped(server, iter(content), folder)
    except (Damaged, ProgramError, tarfile.TarError, zipfile.BadZipFile, zlib.error, EOFError) as error:
        if "support" in str(error):
            fix = "convert it with the programs that wrote it: pg_restore -f dump.sql FILE"
            raise InstanceError(f"this image cannot read the file: {error}. To fix: {fix}") from None
        fix = "copy or dump it again, without the -t of docker exec or kubectl exec, which changes bytes"
        raise InstanceError(f"the file is damaged or cut off: {error}. To fix: {fix}") from None


def peek(content: Iterator[bytes]) -> tuple[bytes, Iterator[bytes]]:
    """Return the first bytes, and the whole content."""
    head = b""
    while len(head) < HEAD and (piece := next(content, None)) is not None:
        head += piece
    return head[:HEAD], itertools.chain([head], content)


def _unwrapped(server: Server, content: Iterator[bytes], folder: Path) -> Iterator[bytes]:
    restore: list[str | Path] = [server.newest("pg_restore"), "--file=-"]
    for _ in range(_LAYERS):
        head, content = peek(content)
        is_zip = head.startswith(b"PK\x03\x04")
        if signature := next(filter(head.startswith, _COMPRESSIONS), None):
            content = _COMPRESSIONS[signature](content)
        elif head.startswith(b"PGDMP"):
            return output([*restore, "--format=custom"], content)
        elif _TAR_OF_PG_DUMP.match(head):
            return output([*restore, "--format=tar"], content)
        elif is_zip or head[257:265] in (b"ustar\x0000", b"ustar  \0"):
            folder = Path(tempfile.mkdtemp(dir=folder))
            files = _unpack(server, _zipped(server, content, folder) if is_zip else _tarred(content), folder)
            if folder / "toc.dat" in files:
                _require_own_files(folder)
                return output([*restore, "--format=directory", folder])
            if len(files) != 1:
                raise InstanceError(f"it holds {len(files)} files and no toc.dat. To fix: unpack it, and load the dump")
            content = _read(files[0].open("rb"))
        else:
            return content
    raise InstanceError("the file is packed too many times. To fix: unpack it")


def _unpack(server: Server, members: Iterable[tuple[str, IO[bytes]]], folder: Path) -> list[Path]:
    """Store the members without their paths. Hidden files, which macOS adds, are left out."""
    files = []
    for path, member in members:
        name = re.split(r"[/\\]", path)[-1]
        if not name or name.startswith("."):
            continue
        if (file := folder / name).exists():
            raise InstanceError(f"it holds {name} twice. To fix: unpack it, and load one dump")
        with file.open("wb") as stored:
            _write(server, _read(member), stored)
        files.append(file)
    return files


def _tarred(content: Iterator[bytes]) -> Iterator[tuple[str, IO[bytes]]]:
    with tarfile.open(fileobj=io.BufferedReader(_Stream(content)), mode="r|", bufsize=CHUNK) as archive:
        for member in archive:
            if member.isfile() and (file := archive.extractfile(member)):
                yield member.name, file
    for _ in content:
        pass


def _zipped(server: Server, content: Iterator[bytes], folder: Path) -> Iterator[tuple[str, IO[bytes]]]:
    with tempfile.TemporaryFile(dir=folder) as file:
        _write(server, content, file)
        try:
            with zipfile.ZipFile(file) as archive:
                yield from ((name, archive.open(name)) for name in archive.namelist())
        except RuntimeError:
            raise InstanceError("the zip file has a password or an unknown compression. To fix: unpack it") from None


def _require_own_files(folder: Path) -> None:
    """pg_restore opens any path that the dump names, which could be a file with the pod's passwords."""
    with (folder / "toc.dat").open("rb") as file:
        contents = file.read(_LARGEST_CONTENTS)
    is_usual = contents[8:9] == b"\x04" and len(contents) < _LARGEST_CONTENTS
    if not is_usual or _OUTSIDE.search(contents) or any(map(_lists_paths, folder.iterdir())):
        raise InstanceError("its table of contents is not as pg_dump writes it. To fix: dump with --format=custom")


def _lists_paths(file: Path) -> bool:
    """True for a list of large objects with a path. It can have any name, but its first entry must name a file."""
    head, content = peek(decompress(file.suffix[1:], _read(file.open("rb"))))
    first = next(_FIRST_LARGE_OBJECT.finditer(head))
    path = b"/".join((bytes(file.parent), first[1]))
    is_list = first.end() == HEAD or any(os.path.isfile(path + end) for end in (b"", b".gz", b".lz4", b".zst"))
    return is_list and any(b"/" in piece for piece in content)


def _read(file: IO[bytes]) -> Iterator[bytes]:
    with file:
        yield from iter(partial(file.read, CHUNK), b"")


def _write(server: Server, content: Iterable[bytes], file: IO[bytes]) -> None:
    for piece in content:
        server.require_space()
        file.write(piece)


class _Stream(io.RawIOBase):
    """Presents pieces as a file."""

    def __init__(self, pieces: Iterator[bytes]) -> None:
        self._pieces = filter(None, pieces)
        self._rest = memoryview(b"")

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        self._rest = self._rest or memoryview(next(self._pieces, b""))
        size = min(len(buffer), len(self._rest))
        buffer[:size] = self._rest[:size]
        self._rest = self._rest[size:]
        return size
