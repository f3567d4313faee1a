"""The interface that every object store implements.

Invariants:

* Writes are atomic, even if the writer dies.
* An object is durable when ``write`` or ``create`` returns.
* ``create`` never overwrites an object.

All methods block and are thread-safe. Transient failures are retried until a deadline, then raise Unavailable. Names
are relative to the archive's root, without leading or trailing slashes.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol

CHUNK = 1 << 20
"""Read size in bytes. Smaller reads cost up to 50% more CPU time."""
PROBE = ".pgarchive-create"
"""An empty object that tests whether the store supports conditional writes."""
PATIENCE = 300.0
"""Seconds without progress for which a backup or restore retries an unavailable store."""
SHORT_PATIENCE = 20.0
"""Retry time for callers that are interactive, have another source, or retry themselves, as PostgreSQL does."""


@dataclass(frozen=True)
class StoredObject:
    """``size`` in bytes; ``modified`` is the store's time of the last write, with a time zone."""

    name: str
    size: int
    modified: datetime


@dataclass(frozen=True)
class Listing:
    """The direct children of a directory. ``directories`` are full names."""

    objects: tuple[StoredObject, ...]
    directories: tuple[str, ...]


class Store(Protocol):
    """A store with this module's invariants. ``str`` returns its location, without secrets."""

    def write(self, name: str, content: Iterable[bytes], expected: int = 0) -> None:
        """Store or replace an object from a stream. If ``content`` raises, nothing is stored.

        Re-iterable content is sent again if a remote store loses a part. ``expected`` is an upper estimate of the size
        in bytes, which a remote store needs above 80 GB.

        :raises Unavailable: the upload failed.
        """

    def create(self, name: str, content: Iterable[bytes]) -> None:
        """Store an object that must be new.

        The check is atomic up to 64 MB. A remote store streams larger content after a separate existence check.

        :raises AlreadyStored: there is one, which stays as it is.
        :raises Unavailable: the upload failed.
        """

    def read(self, name: str, start: int = 0, length: int | None = None) -> Iterator[bytes]:
        """The object's bytes in pieces, from ``start`` on, ``length`` of them or all.

        :raises Missing: there is none; raised by the call itself, before the first piece.
        :raises Unavailable: the store does not answer; raised by the call or between pieces.
        """

    def stat(self, name: str) -> StoredObject | None:
        """Size and time of an object, None when there is none. Raises Unavailable."""

    def find(self, names: Sequence[str], *, is_expected: bool = False) -> StoredObject | None:
        """Return the first of these objects that exists, or None. Raises Unavailable.

        The names are in one directory without subdirectories, and differ only in their suffix. A remote store lists
        them with one request. That is billed like twelve reads, so it first asks for a first name that ``is_expected``.
        """

    def listing(self, name: str) -> Listing:
        """List a directory's direct children by name. A missing directory is empty. Raises Unavailable."""

    def tree(self, name: str, after: str = "") -> Iterator[StoredObject]:
        """List a directory recursively. Raises Unavailable.

        Objects are sorted only within each directory. Use ``after``, which skips all names up to and including that
        one, only where there are no subdirectories.
        """

    def delete(self, names: Iterable[str]) -> None:
        """Remove objects in any order, ignoring missing ones.

        :raises Unavailable: some may be removed.
        """
