"""WAL files into the archive and out of it.

Invariants:

* ``push`` returns only when the archive has the file durably, with exactly this content;
* nothing in the archive is ever replaced. A name that is taken is success when the content is equal (a repetition after
  a crash), else ForeignContent: two clusters write to one place, and the older one keeps what it has. Of partial
  segments the first one counts;
* ``fetch`` puts a whole file in place, or none.
"""

from __future__ import annotations

import contextlib
import os
import struct
import threading
from collections.abc import Iterator, Mapping
from concurrent.futures import Future
from pathlib import Path

from pgarchive.codec import Codec, codec_of, split_name
from pgarchive.errors import AlreadyStored, ArchiveError, Damaged, ForeignContent, Missing, Refused, Unavailable
from pgarchive.names import BACKUP_DIRECTORY, SENTINEL_SUFFIX, WAL_DIRECTORY, is_wal_file
from pgarchive.store import CHUNK, SHORT_PATIENCE, Store, open_store

_LONG_HEADER = struct.Struct("<HHIQIIQ")
"""The first page of a segment: magic, flags, timeline, address, remaining length, padding, system identifier."""

_buffers = threading.local()


class WalArchive:
    """The WAL of one cluster in a store. May be used by several threads at once."""

    def __init__(self, store: Store, codec: Codec) -> None:
        self._store, self._codec = store, codec

    def __str__(self) -> str:
        return str(self._store)

    def push(self, file: Path) -> None:
        """Archive a file of ``pg_wal`` under its name.

        :raises Unavailable: the store did not take it; try again.
        :raises ForeignContent: the archive has another file of this name.
        :raises OSError: the file cannot be read.
        """
        if not is_wal_file(file.name):
            raise ArchiveError(f"{file.name} is not the name of a WAL file")
        name = f"{WAL_DIRECTORY}/{file.name}{self._codec.suffix}"
        try:
            self._store.create(name, self._codec.encode(_pieces(file)))
        except AlreadyStored:
            # A partial segment is what two members may both have left behind, cut off at different places. No recovery
            # reads it: the newer timeline of each has the same WAL.
            if not file.name.endswith(".partial"):
                self._compare(name, file)

    def _compare(self, name: str, file: Path) -> None:
        """Raises ForeignContent, unless the archive has exactly this file."""
        try:
            if self._is_equal(self._codec, name, file):
                return
        except Damaged as error:
            # Perhaps it was stored a moment before encryption was switched on.
            with contextlib.suppress(Damaged):
                if self._is_equal(self._codec.without_encryption, name, file):
                    return
            raise ForeignContent(f"{error}; it is in the way of a WAL file of this name in {self}") from None
        beginning = next(self._codec.decode(name, self._store.read(name)), b"")
        raise ForeignContent(f"{name} in {self} has other content: {_origin(beginning, file)}. Nothing was replaced")

    def _is_equal(self, codec: Codec, name: str, file: Path) -> bool:
        """Raises Damaged."""
        with file.open("rb", buffering=0) as local:
            for piece in codec.decode(name, self._store.read(name)):
                if _read_exactly(local.fileno(), len(piece)) != piece:
                    return False
            return not local.read(1)

    def fetch(self, name: str, target: Path) -> None:
        """Put an archived file in place of ``target``.

        :raises Missing: the archive answered that it has no such file.
        :raises Unavailable: whether there is one is unknown.
        :raises Damaged: it cannot be read to its end; ``target`` is untouched.
        """
        stored, content = self._open(name)
        unfinished = target.with_name(f"{target.name}.{os.getpid()}.{threading.get_ident()}.part")
        try:
            with unfinished.open("wb", buffering=0) as file:
                for piece in self._codec.decode(stored, content):
                    left = memoryview(piece)
                    while left:
                        left = left[file.write(left) :]
            unfinished.rename(target)
        finally:
            with contextlib.suppress(FileNotFoundError):
                unfinished.unlink()

    def has(self, name: str) -> bool:
        """Whether this file is archived. Raises Unavailable."""
        return any(self._store.stat(stored) for stored in self._codec.names(f"{WAL_DIRECTORY}/{name}"))

    def require_answer(self, seconds: float) -> None:
        """Raises Unavailable when the store does not answer within that time."""
        answer = Future[None]()

        def ask() -> None:
            try:
                with contextlib.suppress(Refused):
                    self._store.stat(f"{WAL_DIRECTORY}/is-anybody-there")
                answer.set_result(None)
            except Exception as error:  # For the thread that waits.
                answer.set_exception(error)

        threading.Thread(target=ask, daemon=True, name="ask").start()
        try:
            answer.result(seconds)
        except TimeoutError:
            raise Unavailable(f"{self} did not answer within {seconds:.0f} s") from None

    def has_backups(self) -> bool:
        """Whether there is a base backup, from which WAL leads on. Raises Unavailable."""
        return any(stored.name.endswith(SENTINEL_SUFFIX) for stored in self._store.listing(BACKUP_DIRECTORY).objects)

    def names(self, after: str = "") -> Iterator[str]:
        """The archived files whose names are greater than ``after``, sorted. Raises Unavailable."""
        # After the folder's own name SeaweedFS 4.18 lists nothing.
        for stored in self._store.tree(WAL_DIRECTORY, f"{WAL_DIRECTORY}/{after}" if after else ""):
            yield split_name(stored.name.removeprefix(f"{WAL_DIRECTORY}/"))[0]

    def _open(self, name: str) -> tuple[str, Iterator[bytes]]:
        """The object that holds this file, whatever its compression, and its stored bytes."""
        for candidate in self._codec.names(f"{WAL_DIRECTORY}/{name}"):
            with contextlib.suppress(Missing):
                return candidate, self._store.read(candidate)
        raise Missing(f"{name} is not in {self}")


def open_archive(variables: Mapping[str, str]) -> WalArchive:
    """The archive that ``variables`` name, for callers that ask again. Raises ConfigurationError."""
    return WalArchive(open_store(variables, SHORT_PATIENCE), codec_of(variables))


def _pieces(file: Path) -> Iterator[memoryview]:
    """The file's content in one buffer per thread: fresh ones cost more than the compression."""
    if not hasattr(_buffers, "piece"):
        _buffers.piece = memoryview(bytearray(CHUNK))
    with file.open("rb", buffering=0) as source:
        while count := source.readinto(_buffers.piece):
            yield _buffers.piece[:count]


def _read_exactly(descriptor: int, count: int) -> bytes:
    """Fewer bytes only at the end of the file."""
    pieces = []
    while count and (piece := os.read(descriptor, count)):
        pieces.append(piece)
        count -= len(piece)
    return b"".join(pieces)


def _origin(stored: bytes, file: Path) -> str:
    """Whose files these are, as far as their first pages tell."""
    with file.open("rb") as local:
        theirs, ours = system_identifier(stored), system_identifier(local.read(_LONG_HEADER.size))
    if theirs is None or ours is None or theirs == ours:
        return "another server that came from the same cluster writes there, too"
    return f"it is of the cluster with the system identifier {theirs}, this one has {ours}"


def system_identifier(segment: bytes) -> int | None:
    """Of the cluster that wrote the segment with this beginning; None when it is not the beginning of a segment."""
    if len(segment) < _LONG_HEADER.size:
        return None
    _, flags, _, _, _, _, identifier = _LONG_HEADER.unpack_from(segment)
    # XLP_LONG_HEADER
    return int(identifier) if flags & 2 else None
