"""Holds keep the retention from deleting a backup, and the WAL after it, while a restore reads them.

A hold is an empty object, ``holds/BACKUP.SECONDS.TOKEN``. It expires ``SECONDS`` after the store's time of its upload.
Each renewal has a new token, because some buckets forbid overwriting.

Invariants: a hold passes no ownership check and claims nothing. A hold that cannot be stored fails no restore.
"""

from __future__ import annotations

import logging
import os
import re
import secrets
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import datetime, timedelta
from pathlib import Path
from queue import Empty, SimpleQueue

from pgarchive.contents import Contents
from pgarchive.errors import ArchiveError, Refused
from pgarchive.names import BACKUP_DIRECTORY, BackupName
from pgarchive.ownership.guard import GuardedStore
from pgarchive.sentinel import Backup
from pgarchive.store import Store
from pgarchive.store.directory import DirectoryStore
from pgarchive.succession.latest import Continued

logger = logging.getLogger(__name__)

DIRECTORY = "holds"
LIFETIME, RENEWAL = timedelta(hours=1), timedelta(minutes=5)
REPLAY = timedelta(days=1)
"""Lifetime of the last hold of a program that ends before PostgreSQL replays the WAL. No hold lasts longer."""
PATIENCE = 10.0
"""Seconds for which a restore waits for its hold. A full store retries writes for minutes, but can be read."""
_NAME = re.compile(rf"{DIRECTORY}/(\w+)\.(\d{{1,9}})\.\w+")


class Hold:
    """One reader's hold. A thread stores and renews it."""

    def __init__(self, store: Store, contents: Contents, renewal: timedelta) -> None:
        self._contents, self._renewal = contents, renewal
        self._stored: dict[Store, list[str]] = {one: [] for one in _unguarded(store)}
        self._requests: SimpleQueue[tuple[str, threading.Event] | None] = SimpleQueue()
        self._backup = self._problem = ""
        threading.Thread(target=self._renew, name="hold", daemon=True).start()

    def cover(self, chain: Sequence[Backup]) -> None:
        """Hold this chain instead of the previous one."""
        self._backup = chain[-1].name
        if not (problem := self._request(LIFETIME)):
            return
        if chain[0].name == next((one.name for one in self._contents.backups if not one.permanent), ""):
            logger.warning(
                "%s is the next backup to expire, and may be deleted during the restore. It cannot be protected: %s. "
                "To fix: allow writing to %s/, or raise the source's spec.backup.retain",
                *(self._backup, problem, DIRECTORY),
            )
        else:
            logger.info("the retention is not told that %s is being restored: %s", self._backup, problem)

    def release(self, after: timedelta) -> None:
        self._request(after)

    def stop_renewing(self) -> None:
        self._requests.put(None)

    def _request(self, lifetime: timedelta) -> str:
        """Return why the hold was not stored, or ''."""
        done = threading.Event()
        self._requests.put((f"{self._backup}.{lifetime.total_seconds():.0f}" if lifetime else "", done))
        return self._problem if done.wait(PATIENCE) else "the store does not answer"

    def _renew(self) -> None:
        request = self._requests.get()
        while request:
            stem, done = request
            self._problem = max(self._replace(store, stem) for store in self._stored)
            done.set()
            with suppress(Empty):
                request = self._requests.get(timeout=self._renewal.total_seconds())

    def _replace(self, store: Store, stem: str) -> str:
        names = [f"{DIRECTORY}/{stem}.{secrets.token_hex(8)}"] if stem else []
        if _is_of_another_user(store):
            return f"{store} belongs to another user"
        try:
            for name in names:
                store.write(name, [b""])
        except ArchiveError as error:
            return str(error)
        # The previous one stays for a turn. A listing during the exchange could otherwise miss both.
        stored = self._stored[store]
        outdated, self._stored[store] = (stored[:-1], stored[-1:] + names) if names else (stored, [])
        with suppress(ArchiveError):
            store.delete(outdated)
        return ""


@contextmanager
def holding(
    store: Store,
    contents: Contents,
    chain: Sequence[Backup],
    afterwards: timedelta = timedelta(),
    renewal: timedelta = RENEWAL,
    *,
    can_resume: bool = True,
) -> Iterator[Hold]:
    """Hold the chain during the block, and for ``afterwards``.

    After an error, the hold stays if the reader's next attempt ``can_resume`` this one.
    """
    hold = Hold(store, contents, renewal)
    try:
        hold.cover(chain)
        yield hold
        hold.release(afterwards)
    except BaseException:
        if not can_resume:
            hold.release(timedelta())
        raise
    finally:
        hold.stop_renewing()


def held(store: Store, now: datetime) -> frozenset[str]:
    """Return the names of the backups that are held at this time of the store. Raises Unavailable."""
    return frozenset(backup for _, backup, expiry in _listed(store) if expiry > now)


def held_until(store: Store, now: datetime) -> datetime | None:
    """Return the end of the last hold, or None if nothing is held at this time of the store. Raises Unavailable."""
    return max((expiry for _, _, expiry in _listed(store) if expiry > now), default=None)


def delete_expired(store: Store, now: datetime) -> None:
    """Delete the holds that their readers have left behind, if the store allows it. Raises Unavailable."""
    if names := [name for name, _, expiry in _listed(store) if expiry <= now]:
        with suppress(Refused):
            store.delete(names)


def _listed(store: Store) -> Iterator[tuple[str, str, datetime]]:
    """Yield the object, backup and expiry of each hold. An older bucket policy must not stop the retention."""
    try:
        objects = store.listing(DIRECTORY).objects
    except Refused as error:
        logger.warning("running restores are unknown: %s. To fix: allow listing %s/", error, DIRECTORY)
        return
    for stored in objects:
        if match := _NAME.fullmatch(stored.name):
            with suppress(ValueError):
                lifetime = min(timedelta(seconds=int(match[2])), REPLAY)
                yield stored.name, str(BackupName.parse(match[1])), stored.modified + lifetime


def _unguarded(store: Store) -> Sequence[Store]:
    if isinstance(store, Continued):
        return [one for part in store.parts for one in _unguarded(part)]
    return [store.unguarded if isinstance(store, GuardedStore) else store]


def _is_of_another_user(store: Store) -> bool:
    """True if another user of the system owns the archive's directory.

    A restore as root would create directories that the archive's owner can neither read nor write.
    """
    with suppress(OSError):
        return isinstance(store, DirectoryStore) and Path(str(store), BACKUP_DIRECTORY).stat().st_uid != os.geteuid()
    return False
