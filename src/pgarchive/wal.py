"""Archiving and fetching WAL files.

Invariants:

* ``push`` returns only when all WAL of this file is durably archived.
* An archived file is never replaced. Pushing the same WAL succeeds, as after a crash. Different WAL raises
  ForeignContent, because two clusters write to one location. For partial segments, the first upload wins.
* ``fetch`` creates its target atomically.
* A file can have the suffix of any compression. It counts as missing only if the store has it with none of them. The
  exception is ``is_guess``, for a caller that draws no conclusion from a miss.
"""

from __future__ import annotations

import contextlib
import logging
import os
import threading
from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import Future
from dataclasses import replace
from datetime import datetime
from itertools import groupby, takewhile
from pathlib import Path
from typing import BinaryIO

from pgarchive import tails
from pgarchive.codec.codec import Codec, codec_of, split_name
from pgarchive.errors import AlreadyStored, ArchiveError, Damaged, ForeignContent, Missing, Refused, Unavailable
from pgarchive.names import (
    BACKUP_DIRECTORY,
    SENTINEL_SUFFIX,
    WAL_DIRECTORY,
    Segment,
    Timeline,
    history_file,
    is_history,
    is_segment,
    is_wal_file,
)
from pgarchive.ownership.guard import GuardedStore, OwnershipGuard, open_guarded
from pgarchive.store import CHUNK, SHORT_PATIENCE, Store, StoredObject
from pgarchive.wal_records import LONG_HEADER, PAGE, is_written, system_identifier

logger = logging.getLogger(__name__)

PIECES_BEFORE_SKIP = 1000
"""A listing of more pieces takes further requests, so it is cheaper to skip those of complete segments."""


class WalArchive:
    """The WAL of one cluster in a store. May be used by several threads at once."""

    def __init__(self, store: Store, codec: Codec) -> None:
        self._store, self._codec = store, codec
        self._last_suffix = codec.suffix

    def __str__(self) -> str:
        return str(self._store)

    def push(self, file: Path) -> None:
        """Archive a file of ``pg_wal`` under its name.

        :raises Unavailable: the upload failed; try again.
        :raises ForeignContent: the archive has another file of this name.
        :raises NotOwner: the archive belongs to another cluster.
        :raises OSError: the file cannot be read.
        """
        if not is_wal_file(file.name):
            raise ArchiveError(f"{file.name} is not the name of a WAL file")
        name = f"{WAL_DIRECTORY}/{file.name}{self._codec.suffix}"
        try:
            self._store.create(name, self._codec.encode(_pieces(file)))
        except AlreadyStored:
            # Two members can leave the same partial segment with different lengths. Recovery never reads it, because
            # each member's new timeline has the same WAL.
            if not file.name.endswith(".partial"):
                self._compare(name, file)

    def _compare(self, name: str, file: Path) -> None:
        """Raises ForeignContent, unless the archive has the WAL of this file."""
        try:
            if self._is_equal(self._codec, name, file):
                return
        except Damaged as error:
            # It may have been stored just before encryption was enabled.
            with contextlib.suppress(Damaged):
                if self._is_equal(self._codec.without_encryption, name, file):
                    return
            raise ForeignContent(f"{error}; it blocks the WAL file with this name in {self}") from None
        beginning = next(self._codec.decode(name, self._store.read(name)), b"")
        raise ForeignContent(f"{name} in {self} has other content: {_origin(beginning, file)}. Nothing was replaced")

    def _is_equal(self, codec: Codec, name: str, file: Path) -> bool:
        """Compare the lengths, and the bytes up to the end of the file's WAL. Raises Damaged.

        The rest of a segment differs between members. A standby replays a WAL switch before the zeros after it arrive,
        and if its stream then breaks, it never asks for them. Its file keeps the pages of an earlier use.
        """
        with file.open("rb", buffering=0) as local:
            size, at = os.fstat(local.fileno()).st_size, 0
            end = size
            if size and is_segment(file.name):
                with contextlib.suppress(ValueError):  # a file of the wrong size
                    end = written_end(local, Segment.parse(file.name, size)) or size
            for piece in codec.decode(name, self._store.read(name)):
                wal = piece[: max(end - at, 0)]
                if _read_exactly(local.fileno(), len(wal)) != wal:
                    return False
                at += len(piece)
            return at == size

    def push_tail(self, piece: tails.Piece, content: Iterable[bytes]) -> tails.Piece:
        """Store a piece of an incomplete segment, and return it with its suffix. Raises Unavailable, NotOwner."""
        stored = replace(piece, suffix=self._codec.suffix)
        self._store.write(stored.name, self._codec.encode(content))
        return stored

    def tails_from(self, segment: str) -> list[tails.Piece]:
        """Return the pieces of this segment and of all later names. Raises Unavailable."""
        return list(tails.listed(self._store, segment))

    def needed_tails(self, segment_size: int) -> Iterator[list[tails.Piece]]:
        """Yield the pieces of each incomplete segment, and those of some complete ones. Raises Unavailable.

        A store that refuses deletions keeps all tails, which are millions after a year.
        """
        since: str | None = ""
        while since is not None:
            listing, since, count = tails.listed(self._store, since), None, 0
            for segment, group in groupby(listing, lambda piece: piece.segment):
                if count >= PIECES_BEFORE_SKIP:
                    count = 0
                    if complete := self._last_in_row(segment, segment_size):
                        # This sorts after all pieces of that segment.
                        since = f"{complete}~"
                        break
                pieces = list(group)
                count += len(pieces)
                yield pieces

    def _last_in_row(self, first: str, size: int) -> str:
        """Return the last of the archived segments that follow each other from ``first`` on, or ''."""
        last = ""
        with contextlib.suppress(ValueError):  # without a backup, the size may be wrong
            expected = Segment.parse(first, size)
            for name in filter(is_segment, self.names(after=first[:-1])):
                if name > str(expected):
                    break
                if name == str(expected):
                    last, expected = name, expected.plus(1)
        return last

    def read_piece(self, piece: tails.Piece) -> bytes:
        """Raises Missing, Damaged, Unavailable."""
        return b"".join(self._codec.decode(piece.name, self._store.read(piece.name)))

    def delete_superseded_tails(self, since: str) -> None:
        """Delete the tails from the segment ``since`` on whose segment is archived. Raises Unavailable, NotOwner.

        Earlier ones are left to the retention. A protected bucket keeps too many to list them each time.
        """
        pieces = list(tails.listed(self._store, since))
        complete = set(filter(self.has, {piece.segment for piece in pieces}))
        if complete:
            self._store.delete([piece.name for piece in pieces if piece.segment in complete])

    def fetch(self, name: str, target: Path, *, or_tail: bool = False, is_guess: bool = False) -> None:
        """Put an archived file in place of ``target``. The arguments are those of :meth:`read`.

        :raises Missing: the archive answered that it has no such file.
        :raises Unavailable: whether there is one is unknown.
        :raises Damaged: it cannot be read to its end; ``target`` is untouched.
        """
        content = self.read(name, or_tail=or_tail, is_guess=is_guess)
        unfinished = target.with_name(f"{target.name}.{os.getpid()}.{threading.get_ident()}.part")
        try:
            with unfinished.open("wb", buffering=0) as file:
                for piece in content:
                    left = memoryview(piece)
                    while left:
                        left = left[file.write(left) :]
            unfinished.rename(target)
        finally:
            with contextlib.suppress(FileNotFoundError):
                unfinished.unlink()

    def read(self, name: str, *, or_tail: bool = False, is_guess: bool = False) -> Iterable[bytes | bytearray]:
        """Return a file's content. With ``or_tail``, a tail stands in for a segment that is not complete.

        ``is_guess`` tries only the suffix of the file that was read last.
        """
        if or_tail and is_segment(name):
            with contextlib.suppress(Missing):
                return self.read(name)
            # A tail that is missing, or only partly there, may just have been replaced by the complete segment.
            try:
                tail = tails.read(self._store, self._codec, name)
            except Missing:
                return self.read(name)
            return self.read(name) if self.has(name) else [tail]
        # A history file outlives all backups, so it may be from before the first key.
        codec = self._codec.accepting_plain if is_history(name) else self._codec
        if is_guess:
            guessed = f"{WAL_DIRECTORY}/{name}{self._last_suffix}"
            return codec.decode(guessed, self._store.read(guessed))
        return codec.decode(*self.stored(name))

    def has(self, name: str) -> bool:
        """True if this file is archived. Raises Unavailable."""
        return self.archived_at(name) is not None

    def archived_at(self, name: str) -> datetime | None:
        """Return the store's time of this file, or None if it is not archived. Raises Unavailable."""
        stored = self.find(name)
        return stored.modified if stored else None

    def find(self, name: str) -> StoredObject | None:
        """Return the object that holds this file, whatever its compression, or None. Raises Unavailable."""
        return self._store.find(self._codec.names(f"{WAL_DIRECTORY}/{name}"), is_expected=True)

    def has_wal(self, timeline: int) -> bool:
        """True if the archive has a segment or a tail of this timeline. Raises Unavailable."""
        return any(self.segments_from(Segment(timeline, 0)))

    def segments_from(self, first: Segment) -> Iterator[str]:
        """Yield the names of this timeline's tails from ``first`` on, then of its segments. Raises Unavailable."""
        start = str(first)
        # Tails come first, because one is deleted once its segment is there.
        of_tails = (name for name, _ in groupby(piece.segment for piece in tails.listed(self._store, start)))
        for names in (of_tails, self.names(after=start[:-1])):
            own = takewhile(lambda name: name[:8] == start[:8], names)
            yield from (name for name in own if is_segment(name) and name >= start)

    def read_sound_tail(self, name: str) -> bytes:
        """Return a tail up to its first damaged piece. Raises Unavailable."""
        last = tails.last_sound(self._store, self._codec, name)
        return bytes(tails.read(self._store, self._codec, name, last.covers)) if last else b""

    def timeline(self, number: int) -> Timeline | None:
        """Return a timeline's history, or None if its file is missing or unreadable. Raises Unavailable."""
        try:
            return self.read_timeline(number)
        except Missing:
            return None
        except Damaged as error:
            logger.warning("%s", error)
            return None

    def read_timeline(self, number: int) -> Timeline:
        """Return a timeline's history. Raises Missing, Damaged, Unavailable."""
        try:
            return Timeline.parse(number, b"".join(self.read(history_file(number))).decode(errors="replace"))
        except ValueError as error:
            raise Damaged(str(error)) from None

    def require_answer(self, seconds: float) -> None:
        """Raises Unavailable when the store does not answer within that time."""
        answer = Future[None]()

        def ask() -> None:
            try:
                with contextlib.suppress(Refused):
                    self._store.stat(f"{WAL_DIRECTORY}/availability-probe")
                answer.set_result(None)
            except Exception as error:  # For the thread that waits.
                answer.set_exception(error)

        threading.Thread(target=ask, daemon=True, name="ask").start()
        try:
            answer.result(seconds)
        except TimeoutError:
            raise Unavailable(f"{self} did not answer within {seconds:.0f} s") from None

    @property
    def store(self) -> Store:
        return self._store

    @property
    def codec(self) -> Codec:
        return self._codec

    @property
    def guard(self) -> OwnershipGuard | None:
        """The check of the archive's owner; None outside a cluster."""
        return self._store.guard if isinstance(self._store, GuardedStore) else None

    def has_backups(self) -> bool:
        """True if the archive has a base backup, even an unfinished one. Raises Unavailable."""
        listing = self._store.listing(BACKUP_DIRECTORY)
        return bool(listing.directories) or any(stored.name.endswith(SENTINEL_SUFFIX) for stored in listing.objects)

    def names(self, after: str = "") -> Iterator[str]:
        """The archived files whose names are greater than ``after``, sorted. Raises Unavailable."""
        # SeaweedFS 4.18 lists nothing if the offset is the directory's own name.
        for stored in self._store.tree(WAL_DIRECTORY, f"{WAL_DIRECTORY}/{after}" if after else ""):
            yield split_name(stored.name.removeprefix(f"{WAL_DIRECTORY}/"))[0]

    def stored(self, name: str, length: int | None = None) -> tuple[str, Iterator[bytes]]:
        """Return the name of this file's object, and its stored bytes up to ``length``. Raises Missing, Unavailable."""
        plain = f"{WAL_DIRECTORY}/{name}"
        holder, *_ = names = self._codec.names(plain)
        try:
            content = self._store.read(holder, 0, length)
        except Missing:
            if (found := self._store.find(names)) is None:
                raise Missing(f"{name} is not in {self}") from None
            holder, content = found.name, self._store.read(found.name, 0, length)
        self._last_suffix = holder.removeprefix(plain)
        return holder, content


def open_archive(variables: Mapping[str, str]) -> WalArchive:
    """Open the archive with short retries, for callers that retry themselves. Raises ConfigurationError."""
    return WalArchive(open_guarded(variables, SHORT_PATIENCE), codec_of(variables))


def written_end(file: BinaryIO, segment: Segment, start: int = 0) -> int:
    """Return the end of the written pages that follow the offset ``start``."""
    while start < segment.size and is_written(os.pread(file.fileno(), LONG_HEADER.size, start), segment.start + start):
        start += PAGE
    return start


def _pieces(file: Path) -> Iterator[memoryview]:
    """The file's content in one buffer: a fresh one for each piece costs more than the compression."""
    buffer = memoryview(bytearray(CHUNK))
    with file.open("rb", buffering=0) as source:
        while count := source.readinto(buffer):
            yield buffer[:count]


def _read_exactly(descriptor: int, count: int) -> bytes:
    """Fewer bytes only at the end of the file."""
    pieces = []
    while count and (piece := os.read(descriptor, count)):
        pieces.append(piece)
        count -= len(piece)
    return b"".join(pieces)


def _origin(stored: bytes, file: Path) -> str:
    """Explain a conflict by comparing the system identifiers of both files."""
    with file.open("rb") as local:
        theirs, ours = system_identifier(stored), system_identifier(local.read(LONG_HEADER.size))
    if theirs is None or ours is None or theirs == ours:
        return "another server that came from the same cluster writes there, too"
    return f"it belongs to the cluster with the system identifier {theirs}, this one has {ours}"
