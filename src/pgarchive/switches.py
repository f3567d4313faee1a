"""Stores a cluster's switches in its archive, one object for each, beside WAL-G's directories.

They are above the version directories, because a restore must learn of an upgrade before it chooses one. The version
directory gets them too, for a bucket policy that allows nothing above it, and for a copy of only that directory.

An object is never changed or deleted, so any number of members may upload at once. Like a backup's sentinel, it is not
encrypted and has its time in its content.
"""

from __future__ import annotations

import contextlib
import json
import logging
from collections.abc import Iterable, Sequence
from datetime import UTC
from functools import partial

from pgarchive import unrecorded
from pgarchive.errors import AlreadyStored, Missing, Refused
from pgarchive.history import History, Switch
from pgarchive.ownership.guard import require_owner
from pgarchive.store import Store
from pgarchive.store.concurrency import each

logger = logging.getLogger(__name__)

DIRECTORY = "switches"
UNREADABLE = "cannot read the record of upgrades, restores and rollbacks: %s"


def upload(stores: Sequence[Store], history: History) -> None:
    """Store the switches that are missing, oldest first.

    ``stores`` is ``Archive.stores``. A store that denies access is logged, because that must not stop the backups.

    :raises Unavailable: the upload failed.
    :raises NotOwner: the archive is another cluster's.
    """
    require_owner(stores[0])
    if history.switches:
        each(partial(_upload, history), stores)


def _upload(history: History, store: Store) -> None:
    try:
        stored = _names(store, DIRECTORY)
        for switch in history.switches:
            if _name(switch) not in stored:
                _create(store, f"{DIRECTORY}/{_name(switch)}", json.dumps(switch.document))
    except Refused as error:
        fix = f"To fix: allow listing, reading and writing {store}/{DIRECTORY}/"
        logger.warning("cannot record upgrades, restores and rollbacks: %s. %s", error, fix)


def read(stores: Sequence[Store]) -> History:
    """Return the recorded switches. Those that cannot be read are logged. Raises Unavailable."""
    holders: dict[str, list[Store]] = {}
    for store, names in zip(stores, each(_listed, stores), strict=True):
        for name in names:
            holders.setdefault(name, []).append(store)
    return History.of(filter(None, each(lambda name: _read_one(name, holders[name]), holders)))


def _listed(store: Store) -> set[str]:
    try:
        return _names(store, DIRECTORY)
    except Refused as error:
        logger.warning(UNREADABLE, error)
        return set()


def _read_one(name: str, stores: Sequence[Store]) -> Switch | None:
    for store in stores:
        try:
            return Switch.parse(json.loads(b"".join(store.read(f"{DIRECTORY}/{name}"))))
        except (Missing, ValueError) as error:
            logger.warning("ignoring %s/%s in %s: %s", DIRECTORY, name, store, error)
        except Refused as error:
            logger.warning(UNREADABLE, error)
    return None


def upload_unrecorded(store: Store, names: Iterable[str]) -> None:
    """Store the names that a pod of an earlier version has noted for the archive. Raises like :func:`upload`."""
    for name in names:
        _create(store, f"{unrecorded.ABSENCES}/{name}", "")


def read_unrecorded(store: Store) -> set[str]:
    """Return the names that ``unrecorded.complete_history`` needs of one directory. Raises Unavailable."""
    return _names(store, unrecorded.ABSENCES)


def _name(switch: Switch) -> str:
    return f"{switch.time.astimezone(UTC):%Y%m%dT%H%M%S.%fZ}_{switch.target.identifier}.json"


def _names(store: Store, directory: str) -> set[str]:
    return {stored.name.removeprefix(f"{directory}/") for stored in store.listing(directory).objects}


def _create(store: Store, name: str, content: str) -> None:
    with contextlib.suppress(AlreadyStored):
        store.create(name, [content.encode()])
