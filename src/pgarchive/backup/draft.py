"""A base backup that is being uploaded.

Invariants:

* The sentinel is written last. Until then the backup does not exist. An error removes the uploaded objects; if the
  process is killed, ``pgarchive.expiry.retention.garbage`` finds them.
* A backup has one writer. Two replicas that start at the same checkpoint would choose the same name, so the first
  object claims it. The claim is never replaced while its writer is active.
* Nothing is removed after the sentinel was sent, because the store may have it even if the response was lost.
"""

from __future__ import annotations

import itertools
import secrets
import socket
import threading
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Sized
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from types import TracebackType
from typing import Generic, Self, TypeVar

from google_crc32c import value as crc32c

from pgarchive import sentinel
from pgarchive.archive import Archive
from pgarchive.backup.ledger import Ledger, Packed
from pgarchive.codec import tar
from pgarchive.codec.codec import Codec
from pgarchive.codec.compression import Piece
from pgarchive.data_directory import CONTROL
from pgarchive.errors import AlreadyStored, ArchiveError, Missing
from pgarchive.manifest import Entry, manifest
from pgarchive.names import BackupName
from pgarchive.sentinel import Backup
from pgarchive.server import Stopped
from pgarchive.store.concurrency import both
from pgarchive.system.memory import Budget

MAKER = "maker"
"""The object that claims a backup's name. It contains the writer's name and a random token."""
GIVEN_UP = timedelta(hours=1)
"""A writer that uploads nothing for this long is considered dead."""

Content = Callable[[list[Packed]], Iterator[Piece]]
"""Generates a tar archive and appends its files to the given list."""


class NoNewCheckpoint(AlreadyStored):
    """A complete backup starts in the same WAL file."""


def maker_of(archive: Archive, directory: str) -> str:
    """Return who has claimed the backup in ``directory``, or '' if nobody has."""
    try:
        return archive.read(f"{directory}/{MAKER}").decode(errors="replace").partition(" ")[0]
    except Missing:
        return ""


class Draft:
    """``part`` may be called by several threads. Leaving the ``with`` block before ``complete`` removes all of it.

    ``maker`` names the writer in the claim. The default is the host's name.
    """

    def __init__(self, archive: Archive, name: BackupName, budget: Budget | None = None, maker: str = "") -> None:
        self.name, self.maker = name, maker or socket.gethostname()
        self.ledger = Ledger()
        self._archive, self._budget = archive, budget or Budget()
        self._directory = f"{name.directory}/tar_partitions"
        self._claim_object = f"{name.directory}/{MAKER}"
        self._numbers = itertools.count(1)
        self._lock = threading.Lock()
        self._plain = self._data = 0
        self._stored: dict[str, int] = {}
        self._may_exist = False

    def __enter__(self) -> Self:
        if self._archive.store.stat(self.name.sentinel):
            raise NoNewCheckpoint(
                f"{self.name} is in the archive already, and the server has made no checkpoint since:"
                " a new backup would start at the same place"
            )
        self._claim()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: TracebackType | None) -> None:
        self.ledger.close()
        if not self._may_exist:
            with suppress(ArchiveError):
                self._remove_files()
                self._archive.store.delete([self._claim_object])

    def _claim(self) -> None:
        """Claim the backup's name. Raises AlreadyStored if another process holds it."""
        # The token distinguishes this process from an earlier one of the same maker.
        store, claim = self._archive.store, f"{self.maker} {secrets.token_hex(8)}".encode()
        try:
            store.create(self._claim_object, [claim])
        except AlreadyStored:
            newest = max((stored.modified for stored in store.tree(self.name.directory)), default=None)
            if newest is None:
                raise AlreadyStored(f"another process gave up {self.name} just now; try again") from None
            if datetime.now(UTC) - newest < GIVEN_UP:
                other = maker_of(self._archive, self.name.directory) or "another process"
                raise AlreadyStored(f"{other} is writing {self.name}, or died after {newest:%H:%M %Z}") from None
            store.write(self._claim_object, [claim])
        self._remove_files()

    def _remove_files(self) -> None:
        """Remove all objects except the claim."""
        files = [stored.name for stored in self._archive.store.tree(self.name.directory)]
        self._archive.store.delete(name for name in files if name != self._claim_object)

    def part(self, content: Content, *, repeatable: bool = False) -> None:
        """Store one tar with files of the data directory. Raises what ``content`` raises, NoMemory and Unavailable.

        ``repeatable``: ``content`` may be called again, and makes a tar of the same files then.
        """
        with self._lock:
            name = f"part_{next(self._numbers):03d}.tar{self._archive.codec.suffix}"
        tries: list[list[Packed]] = []

        def begin() -> Iterator[Piece]:
            tries.append([])
            for piece in content(tries[-1]):
                self._budget.check()
                yield piece

        with self._budget.transfer():
            self._store(name, begin, repeatable=repeatable)
        self.ledger.add(name, tries[-1])
        with self._lock:
            self._data += sum(file.size for file in tries[-1])

    def _store(self, name: str, begin: Callable[[], Iterable[Piece]], *, repeatable: bool = True) -> None:
        encoded = _Encoded(self._archive.codec, begin)
        self._archive.store.write(f"{self._directory}/{name}", encoded if repeatable else iter(encoded))
        with self._lock:
            self._plain += encoded.plain.size
            self._stored[name] = encoded.stored.size

    def complete(
        self, backup: Backup, control: bytes, stopped: Stopped, server_manifest: Iterable[bytes] | None = None
    ) -> Backup:
        """Store the last files and all documents; the sentinel makes the backup exist. Returns it with its sizes.

        ``control`` is ``pg_control``, read after all other files. ``server_manifest`` is the server's own list of the
        files, where it gave one.
        """
        suffix = self._archive.codec.suffix
        labels = {"backup_label": stopped.label.encode(), "tablespace_map": stopped.tablespace_map.encode()}
        label_files = [*itertools.starmap(tar.small_file, labels.items()), tar.END]
        both(
            lambda: self._store(f"pg_control.tar{suffix}", lambda: [tar.small_file(f"/{CONTROL}", control), tar.END]),
            lambda: self._store(f"backup_label.tar{suffix}", lambda: label_files),
        )
        backup = replace(
            backup,
            uncompressed_size=self._plain,
            compressed_size=sum(self._stored.values()),
            catalog_size=self._data,
            key=self._archive.codec.fingerprint,
            files_checksum=self._store_list_of_files(),
        )
        directory, store = self.name.directory, self._archive.store
        if server_manifest is None:
            server_manifest = manifest(
                backup, itertools.chain(self.ledger.manifest_entries(), _small(backup, {CONTROL: control, **labels}))
            )
        both(
            partial(store.write, f"{directory}/backup_manifest", server_manifest),
            partial(store.write, f"{directory}/metadata.json", [sentinel.metadata(backup)]),
        )
        self._may_exist = True
        store.create(self.name.sentinel, [sentinel.sentinel(backup)])
        return backup

    def _store_list_of_files(self) -> int:
        """Return its checksum."""
        checksum = 0

        def pieces() -> Iterator[bytes]:
            nonlocal checksum
            for piece in sentinel.files_document(self.ledger.files(), self.ledger.names(), self._stored):
                checksum = zlib.crc32(piece, checksum)
                yield piece

        self._archive.store.write(f"{self.name.directory}/files_metadata.json", pieces())
        return checksum


T = TypeVar("T", bound=Sized)


class _Counted(Generic[T]):
    """Passes pieces through and counts their bytes in ``size``."""

    def __init__(self, pieces: Iterable[T]) -> None:
        self._pieces = pieces
        self.size = 0

    def __iter__(self) -> Iterator[T]:
        for piece in self._pieces:
            self.size += len(piece)
            yield piece


class _Encoded:
    """An encoded tar archive. Each iteration regenerates it and resets the counts."""

    plain: _Counted[Piece]
    stored: _Counted[bytes]

    def __init__(self, codec: Codec, begin: Callable[[], Iterable[Piece]]) -> None:
        self._codec, self._begin = codec, begin

    def __iter__(self) -> Iterator[bytes]:
        self.plain = _Counted(self._begin())
        self.stored = _Counted(self._codec.encode(self.plain))
        yield from self.stored


def _small(backup: Backup, files: Mapping[str, bytes]) -> Sequence[Entry]:
    modified = int(backup.finished.timestamp())
    return [Entry(name, len(content), modified, crc32c(content)) for name, content in files.items()]
