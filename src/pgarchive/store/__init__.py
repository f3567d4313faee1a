"""Where the archive's objects are: a folder, S3, Google Cloud Storage or Azure.

Invariants:

* an object is there whole or not at all, whenever the writer dies;
* when ``write`` or ``create`` returns, the object is durable;
* ``create`` never changes what is there.

Every method may be called from several threads at once and blocks. A request that failed for a reason that may pass is
repeated until a deadline, and then raises Unavailable.
Names are relative to the archive's root and have no slash at either end.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol

from pgarchive.location import locate
from pgarchive.protection import require_support

CHUNK = 1 << 20
"""Bytes that are read at once. Smaller pieces cost up to half more processor time."""
PATIENCE = 300.0
"""Seconds for which a backup or a restore waits for a store that is unavailable. Each progress starts them again."""
SHORT_PATIENCE = 20.0
"""For callers that ask again themselves, such as PostgreSQL for its WAL, have another source, or answer a user."""


@dataclass(frozen=True)
class StoredObject:
    """``size`` in bytes; ``modified`` is the store's time of the last write, with a time zone."""

    name: str
    size: int
    modified: datetime


@dataclass(frozen=True)
class Listing:
    """What is directly in a folder; ``directories`` are whole names."""

    objects: tuple[StoredObject, ...]
    directories: tuple[str, ...]


class Store(Protocol):
    """See the module's invariants. ``str`` names the archive for people, without secrets."""

    def write(self, name: str, content: Iterable[bytes], expected: int = 0) -> None:
        """Store an object from a stream, in place of one that is there. What ``content`` raises leaves nothing behind.

        Content that can be iterated again, unlike an iterator, is sent again if a remote store loses a part of it.

        ``expected``: bytes that it may have. A remote store has to know it of one with more than 80 GB.

        :raises Unavailable: the store does not take it.
        """

    def create(self, name: str, content: Iterable[bytes]) -> None:
        """Store an object that must be new.

        With up to 64 MB no second writer can come between. Larger content for a remote store is a stream, and the
        store is asked first whether the name is taken.

        :raises AlreadyStored: there is one, which stays as it is.
        :raises Unavailable: the store does not take it.
        """

    def read(self, name: str, start: int = 0, length: int | None = None) -> Iterator[bytes]:
        """The object's bytes in pieces, from ``start`` on, ``length`` of them or all.

        :raises Missing: there is none; raised by the call itself, before the first piece.
        :raises Unavailable: the store does not answer; raised by the call or between pieces.
        """

    def stat(self, name: str) -> StoredObject | None:
        """Size and time of an object, None when there is none. Raises Unavailable."""

    def listing(self, name: str) -> Listing:
        """What is directly in this folder, sorted by name; empty when there is no such folder. Raises Unavailable."""

    def tree(self, name: str, after: str = "") -> Iterator[StoredObject]:
        """Everything below this folder. Raises Unavailable.

        The objects of one folder come sorted by name; when those of a folder below it come is the store's matter. So
        ``after``, which leaves out all names up to this one, is for folders that have none below them.
        """

    def delete(self, names: Iterable[str]) -> None:
        """Remove objects, in any order; those that are not there are passed over.

        :raises Unavailable: some may be removed.
        """


def open_store(variables: Mapping[str, str], patience: float = PATIENCE) -> Store:
    """The store that ``WALG_S3_PREFIX`` and its like name. Asks nothing of it yet. Raises ConfigurationError.

    ``patience``: seconds for which a remote store may be unavailable.
    """
    location = locate(variables)
    require_support(variables, location.kind)
    if location.kind == "file":
        from pgarchive.store.directory import DirectoryStore

        return DirectoryStore(location.path)
    # Takes 50 MB of memory: only who uses it pays.
    from pgarchive.store.remote import RemoteStore

    return RemoteStore(location, patience)
