"""Rewrites the small objects that are needed forever, so that a bucket's expiry rule never reaches them.

These are the owner's record and description, the switches, the writers and the history files. The shortest rule that
stores offer is one day.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta
from itertools import product
from pathlib import Path

from pgarchive import switches, unrecorded, writers
from pgarchive.archive import Archive
from pgarchive.contents import Contents
from pgarchive.errors import Damaged, Missing, Refused
from pgarchive.names import WAL_DIRECTORY, Timeline, history_file
from pgarchive.ownership import description, heartbeat, record
from pgarchive.ownership.guard import require_owner
from pgarchive.store import Store, StoredObject
from pgarchive.store.concurrency import each

logger = logging.getLogger(__name__)

AGE = timedelta(hours=12)
"""Age at which an object is rewritten."""


def renew_records(archive: Archive) -> None:
    """Renew the owner's record and the switches, and delete old heartbeats. Raises Unavailable, NotOwner."""
    require_owner(archive.store, fresh=True)
    directories = (record.DIRECTORY, record.SHARERS, switches.DIRECTORY, unrecorded.ABSENCES, writers.DIRECTORY)
    each(lambda place: _renew_directory(*place), product(archive.stores, directories))
    with _if_allowed():
        heartbeat.delete_older(archive.stores[-1])


def _renew_directory(store: Store, directory: str) -> None:
    with _if_allowed():
        for stored in filter(_is_old, store.listing(directory).objects):
            if directory != record.DIRECTORY or stored.name in (record.RECORD, description.OBJECT):
                with suppress(Missing):
                    store.write(stored.name, list(store.read(stored.name)))


def renew_histories(archive: Archive, contents: Contents, wal: Path, own: Timeline) -> bool:
    """Renew the history files with the present key. Raises Unavailable, NotOwner.

    Those of the server's ``own`` timeline and its ancestors are taken from the directory ``wal`` if they are missing or
    unreadable. Returns True in that case, because ``contents`` is then outdated.
    """
    for number in contents.timelines:
        if _is_old(archive.wal.find(history_file(number))):
            with _if_allowed(), suppress(Missing, Damaged):
                _write(archive, number, b"".join(archive.wal.read(history_file(number))))
    # A clone also has the files of its source's timelines, which do not belong in this archive.
    archived = own.numbers & {segment.timeline for segment in contents.segments}
    used = [number for number in own.numbers if archived and number >= min(archived)]
    lost = [number for number in used if number not in contents.timelines and (wal / history_file(number)).exists()]
    for number in lost:
        with _if_allowed():
            _write(archive, number, (wal / history_file(number)).read_bytes())
    return bool(lost)


def _write(archive: Archive, timeline: int, history: bytes) -> None:
    name = f"{WAL_DIRECTORY}/{history_file(timeline)}{archive.codec.suffix}"
    archive.store.write(name, archive.codec.encode([history]))


def _is_old(stored: StoredObject | None) -> bool:
    return stored is not None and datetime.now(UTC) - stored.modified > AGE


@contextmanager
def _if_allowed() -> Iterator[None]:
    """A retention policy forbids overwriting an object, but lets no rule expire it either."""
    try:
        yield
    except Refused as error:
        logger.debug("not renewed: %s", error)
