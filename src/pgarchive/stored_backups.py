"""Lists the completed base backups in a store. Their sentinels are neither compressed nor encrypted."""

from __future__ import annotations

import contextlib
import logging
from concurrent.futures import ThreadPoolExecutor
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

logger = logging.getLogger(__name__)

REQUESTS_AT_ONCE = 8


def read_sentinels(store: Store) -> tuple[tuple[Backup, ...], dict[str, str]]:
    """Return the backups, oldest first, and the problem of each unreadable sentinel. Raises Unavailable."""
    sentinels = {
        stored.name.removeprefix(f"{BACKUP_DIRECTORY}/").removesuffix(SENTINEL_SUFFIX): stored
        for stored in store.listing(BACKUP_DIRECTORY).objects
        if stored.name.endswith(SENTINEL_SUFFIX)
    }
    with ThreadPoolExecutor(REQUESTS_AT_ONCE) as threads:
        found = list(threads.map(partial(_backup, store), sentinels, sentinels.values()))
    sound = sorted((one for one in found if isinstance(one, Backup)), key=lambda one: (one.finished, one.finish_lsn))
    return tuple(sound), {name: one for name, one in zip(sentinels, found, strict=True) if isinstance(one, str)}


def _backup(store: Store, name: str, stored: StoredObject) -> Backup | str | None:
    metadata = None
    try:
        document = b"".join(store.read(stored.name))
        with contextlib.suppress(Missing):
            metadata = b"".join(store.read(f"{BackupName.parse(name).directory}/metadata.json"))
        return sentinel.parse(name, document, metadata, stored.modified)
    except Missing:
        # Deleted since it was listed.
        return None
    except ValueError as error:
        logger.warning("ignoring %s: %s", stored.name, error)
        return f"{stored.name}: {error}"
