"""Objects, their growing revision, the window of past changes, and the journal on disk.

Invariants: there is one global revision, which each change increments and no restart lowers. An object's
``resourceVersion`` is the revision of its last change, and a deletion has its own revision. A write is in the journal
when :meth:`Store.write` returns. It survives a process crash but not always a power failure, so an unclean start skips
revisions. Stored objects are never modified in place.

The window holds the latest changes of each resource. Watches read from it. A list at an older revision is rebuilt by
undoing changes, so paged lists are consistent, as in etcd. A revision before the window gets 410 Expired.
"""

from __future__ import annotations

import asyncio
import sqlite3
from bisect import bisect_left, insort
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

import msgspec

from localkube.api import Object, Status

WINDOW = 4096
"""Changes kept per resource."""
SKIP = 100_000
"""Revisions skipped after an unclean shutdown: more than a power failure can lose."""

Key = tuple[str, str]
"""Namespace (empty for cluster scope) and name: the order of lists."""


def clone(obj: Object) -> Object:
    """A deep copy, 50 times as fast as :mod:`copy`'s."""
    made: Object = msgspec.json.decode(msgspec.json.encode(obj))
    return made


@dataclass(slots=True)
class Stored:
    """``tail`` is the JSON text without apiVersion and kind, whose place depends on who asks.

    The object is decoded on demand and cached only for the current version, because a decoded pod is ten times as large
    as its text.
    """

    revision: int
    api_version: str
    kind: str
    tail: bytes = field(repr=False)
    _obj: Object | None = field(default=None, repr=False, compare=False)
    _past: bool = field(default=False, repr=False, compare=False)

    @classmethod
    def of(cls, revision: int, obj: Object) -> Stored:
        metadata = {**obj["metadata"], "resourceVersion": str(revision)}
        obj = {**obj, "metadata": metadata}
        tail = msgspec.json.encode({k: v for k, v in obj.items() if k not in ("apiVersion", "kind")})
        return cls(revision, obj["apiVersion"], obj["kind"], tail, obj)

    @property
    def obj(self) -> Object:
        """The decoded object, which must not be modified."""
        if self._obj is not None:
            return self._obj
        made = self.copy()
        if not self._past:
            self._obj = made
        return made

    def copy(self) -> Object:
        """Return a copy that the caller may modify."""
        head: Object = {"apiVersion": self.api_version, "kind": self.kind}
        head.update(msgspec.json.decode(self.tail))
        return head

    def retire(self) -> None:
        """Mark this version as superseded."""
        self._obj, self._past = None, True


@dataclass(frozen=True, slots=True)
class Change:
    """``type`` is ADDED, MODIFIED or DELETED. ``old`` was there before; ``new`` of a deletion is the last state."""

    revision: int
    type: str
    key: Key
    new: Stored
    old: Stored | None


@dataclass
class Shelf:
    """All objects of one resource. ``floor`` is the revision before the first change of the window."""

    floor: int
    objects: dict[Key, Stored] = field(default_factory=dict)
    order: list[Key] = field(default_factory=list)
    changes: deque[Change] = field(default_factory=deque)
    waiting: set[asyncio.Event] = field(default_factory=set)

    def put(self, key: Key, stored: Stored) -> None:
        if key not in self.objects:
            insort(self.order, key)
        self.objects[key] = stored

    def drop(self, key: Key) -> None:
        del self.objects[key]
        del self.order[bisect_left(self.order, key)]

    def undo(self, change: Change) -> None:
        if change.old is None:
            self.drop(change.key)
        else:
            self.put(change.key, change.old)


def expired(revision: int, current: int) -> Status:
    return Status(410, "Expired", f"too old resource version: {revision} ({current})")


class Store:
    """Not thread-safe: belongs to one event loop."""

    def __init__(self, path: Path) -> None:
        """Raises OSError when another process has the same journal open."""
        self._shelves: dict[str, Shelf] = {}
        self._db = sqlite3.connect(path, isolation_level=None)
        self._db.execute("PRAGMA locking_mode=EXCLUSIVE")
        self._db.execute("PRAGMA busy_timeout=1000")
        try:
            self._db.execute("PRAGMA journal_mode=WAL")
        except sqlite3.OperationalError as error:
            self._db.close()
            raise OSError(f"{path}: {error}; another localkube uses this home") from None
        self._db.execute("PRAGMA synchronous=NORMAL")
        self._db.execute(
            "CREATE TABLE IF NOT EXISTS objects (resource TEXT, namespace TEXT, name TEXT, revision INTEGER, head TEXT,"
            " tail BLOB, PRIMARY KEY (resource, namespace, name)) WITHOUT ROWID"
        )
        self._db.execute("CREATE TABLE IF NOT EXISTS state (id INTEGER PRIMARY KEY, revision INTEGER, clean INTEGER)")
        self._db.execute("INSERT OR IGNORE INTO state VALUES (0, 0, 1)")
        self.revision, clean = self._db.execute("SELECT revision, clean FROM state").fetchone()
        if not clean:
            self.revision += SKIP
        self._db.execute("UPDATE state SET revision = ?, clean = 0", (self.revision,))
        self._start = self.revision
        rows = self._db.execute("SELECT resource, namespace, name, revision, head, tail FROM objects ORDER BY 1, 2, 3")
        for resource, namespace, name, revision, head, tail in rows:
            api_version, _, kind = head.partition(" ")
            self.shelf(resource).put((namespace, name), Stored(revision, api_version, kind, tail))

    def close(self) -> None:
        self._db.execute("UPDATE state SET clean = 1")
        self._db.close()

    def shelf(self, resource: str) -> Shelf:
        found = self._shelves.get(resource)
        if found is None:
            found = self._shelves[resource] = Shelf(floor=self._start)
        return found

    def get(self, resource: str, key: Key) -> Stored | None:
        return self.shelf(resource).objects.get(key)

    def write(self, resource: str, key: Key, obj: Object) -> Stored:
        """Creates or replaces; gives the object its new resourceVersion."""
        shelf = self.shelf(resource)
        self.revision += 1
        new, old = Stored.of(self.revision, obj), shelf.objects.get(key)
        self._journal(resource, key, new)
        shelf.put(key, new)
        self._record(shelf, Change(self.revision, "MODIFIED" if old else "ADDED", key, new, old))
        return new

    def delete(self, resource: str, key: Key, last: Object) -> Stored:
        """``last`` is the state that watchers are told."""
        shelf = self.shelf(resource)
        self.revision += 1
        new = Stored.of(self.revision, last)
        self._journal(resource, key, None)
        old = shelf.objects[key]
        shelf.drop(key)
        self._record(shelf, Change(self.revision, "DELETED", key, new, old))
        return new

    def _journal(self, resource: str, key: Key, stored: Stored | None) -> None:
        self._db.execute("BEGIN")
        self._row(resource, key, stored)
        self._db.execute("UPDATE state SET revision = ?", (self.revision,))
        self._db.execute("COMMIT")

    def _row(self, resource: str, key: Key, stored: Stored | None) -> None:
        if stored is None:
            self._db.execute("DELETE FROM objects WHERE resource = ? AND namespace = ? AND name = ?", (resource, *key))
        else:
            head = f"{stored.api_version} {stored.kind}"
            row = (resource, *key, stored.revision, head, stored.tail)
            self._db.execute("INSERT OR REPLACE INTO objects VALUES (?, ?, ?, ?, ?, ?)", row)

    def _record(self, shelf: Shelf, change: Change) -> None:
        shelf.changes.append(change)
        if change.old is not None:
            change.old.retire()
        if change.type == "DELETED":
            change.new.retire()
        if len(shelf.changes) > WINDOW:
            shelf.floor = shelf.changes.popleft().revision
        for event in shelf.waiting:
            event.set()

    def page(self, resource: str, namespace: str, at: int | None = None, after: Key = ("", "")) -> Iterator[Stored]:
        """List objects in order after ``after``, at revision ``at`` (None: now). ``""`` means all namespaces.

        Raises 410 when ``at`` is before the window.
        """
        shelf = self.shelf(resource)
        if at is not None and at < self.revision and shelf.changes and shelf.changes[-1].revision > at:
            shelf = self._past(shelf, at)
        elif at is not None and at < shelf.floor:
            raise expired(at, self.revision)
        start = bisect_left(shelf.order, max(after, (namespace, "")))
        for key in shelf.order[start:]:
            if namespace and key[0] != namespace:
                return
            if key > after:
                yield shelf.objects[key]

    def _past(self, shelf: Shelf, at: int) -> Shelf:
        if at < shelf.floor:
            raise expired(at, self.revision)
        past = Shelf(shelf.floor, dict(shelf.objects), list(shelf.order))
        for change in reversed(shelf.changes):
            if change.revision <= at:
                break
            past.undo(change)
        return past

    def since(self, resource: str, revision: int) -> list[Change]:
        """Changes after ``revision``, oldest first. Raises 410 when some of them have left the window."""
        shelf = self.shelf(resource)
        if revision < shelf.floor:
            raise expired(revision, self.revision)
        found: list[Change] = []
        for change in reversed(shelf.changes):
            if change.revision <= revision:
                break
            found.append(change)
        found.reverse()
        return found

    def wakeup(self, *resources: str) -> tuple[asyncio.Event, Callable[[], None]]:
        """Return an event that is set on each change of these resources, and a function to unsubscribe."""
        event = asyncio.Event()
        shelves = [self.shelf(resource) for resource in resources]
        for shelf in shelves:
            shelf.waiting.add(event)

        def release() -> None:
            for shelf in shelves:
                shelf.waiting.discard(event)

        return event, release

    def expire(self, resource: str) -> None:
        """Drop the event history, as a fault. Requests for older revisions then get 410."""
        shelf = self.shelf(resource)
        shelf.changes.clear()
        shelf.floor = self.revision

    def rewind(self, revision: int) -> None:
        """Back to an older history (a fault: etcd restored from a backup). Raises 410 before the window."""
        past = {name: self._past(shelf, revision) for name, shelf in self._shelves.items()}
        self._db.execute("BEGIN")
        for name, shelf in past.items():
            for key in self._shelves[name].objects.keys() - shelf.objects.keys():
                self._row(name, key, None)
            for key, stored in shelf.objects.items():
                self._row(name, key, stored)
        self._db.execute("UPDATE state SET revision = ?", (revision,))
        self._db.execute("COMMIT")
        for shelf in past.values():
            shelf.floor = revision
        self._shelves, self.revision, self._start = past, revision, revision
