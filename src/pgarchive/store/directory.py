"""An archive in a folder: of this machine, or a network file system.

Content goes into a file of ``.incoming`` first, is synced, and gets its name by one call (``rename``, or ``link`` where
nothing may be replaced); then the folder is synced. What a killed writer left in ``.incoming`` is removed a day later.
"""

from __future__ import annotations

import contextlib
import os
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime
from pathlib import Path

from pgarchive.errors import AlreadyStored, Missing, Unavailable
from pgarchive.store import CHUNK, Listing, StoredObject

INCOMING = ".incoming"
LEFT_BEHIND = 86400.0
"""Seconds after which an unfinished file has no writer any more."""


class DirectoryStore:
    """See ``Store``. The root must be there: one that is missing may be a volume that is not mounted."""

    def __init__(self, root: str | Path) -> None:
        self._root = Path(root)

    def __str__(self) -> str:
        return str(self._root)

    def write(self, name: str, content: Iterable[bytes], expected: int = 0) -> None:
        self._store(name, content, os.rename)

    def create(self, name: str, content: Iterable[bytes]) -> None:
        try:
            self._store(name, content, os.link)
        except FileExistsError:
            raise AlreadyStored(f"{name} is in {self} already") from None

    def _store(self, name: str, content: Iterable[bytes], give_name: Callable[[str, Path], None]) -> None:
        target = self._root / name
        with self._errors(name):
            self._make_folder(target.parent)
            incoming = self._make_folder(self._root / INCOMING)
            _remove_left_behind(incoming)
            descriptor, temporary = tempfile.mkstemp(dir=incoming)
        try:
            with open(descriptor, "wb", buffering=0) as file:
                # An error of the content itself is the caller's.
                for piece in content:
                    with self._errors(name):
                        _write_all(file.fileno(), piece)
                with self._errors(name):
                    os.fsync(file.fileno())
            with self._errors(name):
                give_name(temporary, target)
                _sync_folder(target.parent)
        finally:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(temporary)

    def read(self, name: str, start: int = 0, length: int | None = None) -> Iterator[bytes]:
        with self._errors(name):
            try:
                descriptor = os.open(self._root / name, os.O_RDONLY)
            except FileNotFoundError:
                self._require_root()
                raise Missing(f"{name} is not in {self}") from None
        return self._pieces(name, descriptor, start, length)

    def _pieces(self, name: str, descriptor: int, start: int, length: int | None) -> Iterator[bytes]:
        with open(descriptor, "rb", buffering=0) as file, self._errors(name):
            file.seek(start)
            left = length
            while piece := file.read(CHUNK if left is None else min(CHUNK, left)):
                left = None if left is None else left - len(piece)
                yield piece

    def stat(self, name: str) -> StoredObject | None:
        with self._errors(name):
            try:
                return _stored(name, os.stat(self._root / name))
            except FileNotFoundError:
                self._require_root()
                return None

    def listing(self, name: str) -> Listing:
        objects, directories = [], []
        with self._errors(name):
            try:
                entries = sorted(os.scandir(self._root / name), key=lambda entry: entry.name)
            except FileNotFoundError:
                self._require_root()
                entries = []
            for entry in entries:
                path = f"{name}/{entry.name}".lstrip("/")
                if entry.is_dir():
                    directories.append(path)
                else:
                    with contextlib.suppress(FileNotFoundError):
                        objects.append(_stored(path, entry.stat()))
        return Listing(tuple(objects), tuple(folder for folder in directories if folder != INCOMING))

    def tree(self, name: str, after: str = "") -> Iterator[StoredObject]:
        listing = self.listing(name)
        yield from (stored for stored in listing.objects if stored.name > after)
        for folder in listing.directories:
            yield from self.tree(folder, after)

    def delete(self, names: Iterable[str]) -> None:
        for name in names:
            with self._errors(name), contextlib.suppress(FileNotFoundError):
                os.unlink(self._root / name)
                # An empty folder is nothing in an object store, and would be a backup without content here.
                self._remove_empty((self._root / name).parent)

    def _remove_empty(self, folder: Path) -> None:
        with contextlib.suppress(OSError):
            while folder.parent != self._root:
                folder.rmdir()
                folder = folder.parent

    def _make_folder(self, folder: Path) -> Path:
        """Returns the folder, made durably where it is missing, but for the root."""
        if not folder.is_dir():
            if folder == self._root:
                self._require_root()
            self._make_folder(folder.parent)
            with contextlib.suppress(FileExistsError):
                folder.mkdir(mode=0o700)
            _sync_folder(folder.parent)
        return folder

    def _require_root(self) -> None:
        if not self._root.is_dir():
            raise Unavailable(f"the archive's folder {self} does not exist; create it, or mount its volume")

    @contextlib.contextmanager
    def _errors(self, name: str) -> Iterator[None]:
        """What the file system refuses, as an error of the archive. That a name is taken stays what it is."""
        try:
            yield
        except FileExistsError:
            raise
        except OSError as error:
            raise Unavailable(f"{name} in {self}: {error.strerror}") from None


def _write_all(descriptor: int, piece: bytes) -> None:
    left = memoryview(piece)
    while left:
        left = left[os.write(descriptor, left) :]


def _stored(name: str, state: os.stat_result) -> StoredObject:
    return StoredObject(name, state.st_size, datetime.fromtimestamp(state.st_mtime, UTC))


def _sync_folder(folder: Path) -> None:
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def _remove_left_behind(incoming: Path) -> None:
    for entry in os.scandir(incoming):
        with contextlib.suppress(FileNotFoundError):
            if time.time() - entry.stat().st_mtime > LEFT_BEHIND:
                os.unlink(entry)
