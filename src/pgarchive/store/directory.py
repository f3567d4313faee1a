"""A store in a directory on a local or network file system.

Content is written to a file in ``.incoming``, synced, and published atomically with ``rename``, or with ``link`` if it
must not overwrite. Then the directory is synced. Files left by a killed writer are removed after a day.
"""

from __future__ import annotations

import contextlib
import errno
import os
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import UTC, datetime
from pathlib import Path

from pgarchive.errors import AlreadyStored, Missing, Refused, Unavailable
from pgarchive.store.interface import CHUNK, Listing, StoredObject
from pgarchive.system.durability import sync

INCOMING = ".incoming"
LEFT_BEHIND = 86400.0
"""Seconds after which an unfinished file is considered abandoned."""


class DirectoryStore:
    """See ``Store``. The root is never created, because a missing one may be an unmounted volume."""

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
            self._make_directory(target.parent)
            incoming = self._make_directory(self._root / INCOMING)
            _remove_left_behind(incoming)
            descriptor, temporary = tempfile.mkstemp(dir=incoming)
        try:
            with open(descriptor, "wb", buffering=0) as file:
                # Errors from the content iterator propagate unchanged.
                for piece in content:
                    with self._errors(name):
                        _write_all(file.fileno(), piece)
                with self._errors(name):
                    os.fsync(file.fileno())
            with self._errors(name):
                give_name(temporary, target)
                sync(target.parent)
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

    def find(self, names: Sequence[str], *, is_expected: bool = False) -> StoredObject | None:
        return next(filter(None, map(self.stat, names)), None)

    def listing(self, name: str) -> Listing:
        files, directories = self._children(name)
        return Listing(tuple(self._objects(name, files)), directories)

    def tree(self, name: str, after: str = "") -> Iterator[StoredObject]:
        files, directories = self._children(name)
        yield from self._objects(name, (file for file in files if _joined(name, file) > after))
        for directory in directories:
            yield from self.tree(directory, after)

    def _children(self, name: str) -> tuple[list[str], tuple[str, ...]]:
        """Return the plain names of the files and the full names of the directories, both sorted."""
        files: list[str] = []
        directories: list[str] = []
        with self._errors(name):
            try:
                for entry in os.scandir(self._root / name):
                    (directories if entry.is_dir() else files).append(entry.name)
            except FileNotFoundError:
                self._require_root()
        files.sort()
        return files, tuple(sorted({_joined(name, directory) for directory in directories} - {INCOMING}))

    def _objects(self, directory: str, files: Iterable[str]) -> Iterator[StoredObject]:
        """Yield those that still exist, one at a time, because there may be a million."""
        for name in (_joined(directory, file) for file in files):
            with self._errors(name):
                try:
                    stored = _stored(name, os.stat(f"{self._root}/{name}"))
                except FileNotFoundError:
                    continue
            yield stored

    def delete(self, names: Iterable[str]) -> None:
        for name in names:
            # Object stores also refuse to delete a missing object.
            directory = next(parent for parent in (self._root / name).parents if parent.is_dir())
            if not os.access(directory, os.W_OK):
                raise Refused(f"{name} in {self}: {directory} is not writable")
            with self._errors(name), contextlib.suppress(FileNotFoundError):
                os.unlink(self._root / name)
                # Object stores have no empty directories. Here one would look like an empty backup.
                self._remove_empty((self._root / name).parent)

    def _remove_empty(self, directory: Path) -> None:
        with contextlib.suppress(OSError):
            while directory.parent != self._root:
                directory.rmdir()
                directory = directory.parent

    def _make_directory(self, directory: Path) -> Path:
        """Durably create a missing directory below the root, and return it."""
        if not directory.is_dir():
            if directory == self._root:
                self._require_root()
            self._make_directory(directory.parent)
            with contextlib.suppress(FileExistsError):
                directory.mkdir(mode=0o700)
            sync(directory.parent)
        return directory

    def _require_root(self) -> None:
        if not self._root.is_dir():
            raise Unavailable(f"the archive's directory {self} does not exist; create it, or mount its volume")

    @contextlib.contextmanager
    def _errors(self, name: str) -> Iterator[None]:
        """Convert file system errors, except FileExistsError, to Unavailable."""
        try:
            yield
        except FileExistsError:
            raise
        except OSError as error:
            kind = Refused if error.errno in (errno.EACCES, errno.EROFS) else Unavailable
            raise kind(f"{name} in {self}: {error.strerror}") from None


def _write_all(descriptor: int, piece: bytes) -> None:
    left = memoryview(piece)
    while left:
        left = left[os.write(descriptor, left) :]


def _joined(directory: str, name: str) -> str:
    return f"{directory}/{name}".lstrip("/")


def _stored(name: str, state: os.stat_result) -> StoredObject:
    return StoredObject(name, state.st_size, datetime.fromtimestamp(state.st_mtime, UTC))


def _remove_left_behind(incoming: Path) -> None:
    for entry in os.scandir(incoming):
        with contextlib.suppress(FileNotFoundError):
            if time.time() - entry.stat().st_mtime > LEFT_BEHIND:
                os.unlink(entry)
