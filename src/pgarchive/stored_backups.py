"""Lists the completed base backups in a store. Their sentinels are neither compressed nor encrypted."""

from __future__ import annotations

import logging
from functools import partial

from pgarchive import sentinel
from pgarchive.errors import Missing
from pgarchive.names import (
    BACKUP_DIRECTORY,
    SENTINEL_SUFFIX,
    BackupName,
)
from pgarchive.sentinel import Backup
from pgarchive.store import Store, StoredObject
from pgarchive.store.concurrency import both, each

logger = logging.getLogger(__name__)


def read_sentinels(store: Store) -> tuple[tuple[Backup, ...], dict[str, str]]:
    """Return the backups, oldest first, and the problem of each unreadable sentinel. Raises Unavailable."""
    sentinels = {
        stored.name.removeprefix(f"{BACKUP_DIRECTORY}/").removesuffix(SENTINEL_SUFFIX): stored
        for stored in store.listing(BACKUP_DIRECTORY).objects
        if stored.name.endswith(SENTINEL_SUFFIX)
    }
    found = each(lambda name: _backup(store, name, sentinels[name]), sentinels)
    sound = sorted((one for one in found if isinstance(one, Backup)), key=lambda one: (one.finished, one.finish_lsn))
    return tuple(sound), {name: one for name, one in zip(sentinels, found, strict=True) if isinstance(one, str)}


def _backup(store: Store, name: str, stored: StoredObject) -> Backup | str | None:
    try:
        document, metadata = both(lambda: b"".join(store.read(stored.name)), partial(_metadata, store, name))
        return sentinel.parse(name, document, metadata, stored.modified)
    except Missing:
        # Deleted since it was listed.
        return None
    except ValueError as error:
        logger.warning("ignoring %s: %s", stored.name, error)
        return f"{stored.name}: {error}"


def _metadata(store: Store, name: str) -> bytes | None:
    try:
        return b"".join(store.read(f"{BackupName.parse(name).directory}/metadata.json"))
    except Missing:
        return None
