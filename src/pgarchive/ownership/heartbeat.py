"""The sign that an archive's owner has a running primary, even if no client writes.

Its age is measured with the store's clock alone, so the clocks of two sites are never compared. A reader that may not
write can instead check that the heartbeat changes within ``SILENT_AFTER`` seconds.

One object is overwritten only ``PER_OBJECT`` times, because some versioned stores slow down with each version. Newer
objects have smaller names, so one request finds the newest even if the store refuses all deletions.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from itertools import islice
from typing import NamedTuple

from pgarchive import tails
from pgarchive.errors import Missing, Refused, Unavailable
from pgarchive.names import WAL_DIRECTORY
from pgarchive.ownership import record
from pgarchive.store import Store, StoredObject

DIRECTORY, CLOCK = f"{record.DIRECTORY}/heartbeats", f"{record.DIRECTORY}/clock"
INTERVAL, SILENT_AFTER = 30.0, 90.0
"""Seconds between two heartbeats, and without one until the owner counts as gone. A failover fits in between."""
PER_OBJECT = 120
_FIRST_NAME = 10**10 - 1


@dataclass(frozen=True)
class Heartbeat:
    """``stored`` is the store's time. ``sequence`` grows with each heartbeat.

    The archive had all WAL that was written before ``archived_until``, a Unix time by the primary's clock. It is None
    if that was unknown. ``sender`` is ``Cluster.incarnation``.
    """

    stored: datetime
    sequence: int
    archived_until: float | None = None
    sender: str = ""


class Content(NamedTuple):
    """A :class:`Heartbeat` without the store's time."""

    sequence: int
    archived_until: float | None
    sender: str


def read(root: Store) -> Heartbeat | None:
    """Return the newest heartbeat, or None. ``root`` is the place of the owner's record. Raises Unavailable."""
    newest = next(_objects(root), None)
    if newest is None:
        return None
    if content := _content(root, newest.name):
        return Heartbeat(newest.modified, *content)
    # It was just replaced, or is damaged. Its name and time still count.
    return Heartbeat(newest.modified, (_FIRST_NAME - int(newest.name.rpartition("/")[2])) * PER_OBJECT)


def read_after(root: Store, known: int | None) -> Content | Heartbeat | None:
    """Return a heartbeat after the sequence ``known``, or else the newest. Raises Unavailable.

    It usually needs no listing, which costs as much as twelve reads.
    """
    if known is not None and (content := _content(root, _name(known + 1))) and content.sequence > known:
        return content
    return read(root)


def send(
    root: Store, archived_until: float | None, sender: str = "", previous: int | None = None, least: int = 0
) -> int:
    """Store the next heartbeat, and return its ``sequence``. The caller must be the owner. Raises Unavailable.

    A caller that has sent the newest heartbeat saves two requests by passing its sequence as ``previous``.
    ``least`` keeps the numbers in step with those in another store.
    """

    def write(sequence: int) -> int:
        document = {"sequence": sequence, "archivedUntil": archived_until, "sender": sender}
        root.write(_name(sequence), [json.dumps(document).encode()])
        return sequence

    if previous is None:
        previous = last.sequence if (last := read(root)) else -1
    sequence = max(previous + 1, least)
    try:
        return write(sequence)
    except Refused:
        # A bucket's retention policy may forbid overwriting.
        return write((sequence // PER_OBJECT + 1) * PER_OBJECT)


def delete_older(root: Store) -> None:
    """Delete all but the newest two objects, oldest first, as far as the store allows. Raises Unavailable."""
    older = [stored.name for stored in islice(_objects(root), 2, None)]
    with suppress(Refused):
        root.delete(reversed(older))


def last_sign(root: Store) -> datetime | None:
    """Return the store's time of the owner's last sign of life; None for an unused archive. Raises Unavailable.

    Spilo sends no heartbeat. Then all WAL is listed for its last upload, and an idle owner looks gone.
    """
    if heartbeat := read(root):
        return heartbeat.stored
    versions = ["", *(f"{name}/" for name in root.listing("").directories if name.isdecimal())]
    directories = [f"{version}{name}" for version in versions for name in (tails.DIRECTORY, WAL_DIRECTORY)]
    return max((stored.modified for directory in directories for stored in root.tree(directory)), default=None)


def silence(root: Store, writable: Store | None = None) -> float | None:
    """Return the seconds since :func:`last_sign`, or None without one. Raises Unavailable.

    The present time is that of a temporary object in ``writable``, a place in the same store, or else in ``root``.
    """
    now = store_time(writable or root)
    last = last_sign(root)
    return None if last is None else max(0.0, (now - last).total_seconds())


def store_time(store: Store) -> datetime:
    """Return the present time by the store's clock. Raises Unavailable."""
    name = f"{CLOCK}-{secrets.token_hex(8)}"
    store.write(name, [b""])
    stored = store.stat(name)
    with suppress(Unavailable):
        store.delete([name])
    if stored is None:
        raise Unavailable(f"{name} in {store} disappeared after it was written")
    return stored.modified


def _name(sequence: int) -> str:
    return f"{DIRECTORY}/{_FIRST_NAME - sequence // PER_OBJECT}"


def _content(root: Store, name: str) -> Content | None:
    try:
        document = json.loads(b"".join(root.read(name)))
        until = None if document["archivedUntil"] is None else float(document["archivedUntil"])
        return Content(int(document["sequence"]), until, str(document["sender"]))
    except (Missing, ValueError, KeyError, TypeError):
        return None


def _objects(root: Store) -> Iterator[StoredObject]:
    return (stored for stored in root.tree(DIRECTORY) if stored.name.rpartition("/")[2].isdecimal())
