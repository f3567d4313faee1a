"""Notices that the newest chain or its WAL has changed in the store, and requests a check, which judges the change.

It downloads nothing, and each step has a fixed limit. A longer chain, or more WAL, takes several steps. A small archive
that does not change costs one listing for each step.
"""

from __future__ import annotations

import logging
import time
from abc import ABC, abstractmethod
from itertools import islice, takewhile
from pathlib import Path
from typing import NoReturn

from pgarchive import inventory
from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.errors import ArchiveError
from pgarchive.inventory import Inventory
from pgarchive.names import BACKUP_DIRECTORY, STATE_DIRECTORY, BackupName, Segment, Timeline, history_file
from pgarchive.wal import WalArchive

logger = logging.getLogger(__name__)

INTERVAL = 60.0
"""Seconds between two steps."""
BACKUPS, SEGMENTS = 7, 4000
"""The most that one step lists."""
PAGE = 1000
"""Names that stores return for a request."""
FEW_SEGMENTS = 10
"""So many files are cheaper to look up one by one than to list."""
CHECK_REQUEST = "check-wanted"


class Watch(ABC):
    """Compares one store with its inventory. Call :meth:`run`, or :meth:`step`, from one thread."""

    def __init__(self, data: Path) -> None:
        self._directory = WalDirectory(data, "")
        self._known: Inventory | None = None
        self._reported: set[str] = set()
        self._backups_left: list[str] = []
        self._segments_left = range(0)
        self._fits_one_page = True
        self._compared = ""
        """The digest of all backups when their last comparison with the inventory began."""

    @property
    @abstractmethod
    def _archive(self) -> WalArchive: ...

    @abstractmethod
    def _inventory(self) -> Inventory | None: ...

    @abstractmethod
    def _request_check(self, change: str) -> None: ...

    def _end(self, segment_size: int) -> Segment | None:
        """Return the first segment that the store may still lack, or None if that is unknown."""
        return self._directory.first_unarchived(segment_size)

    def run(self) -> NoReturn:
        while True:
            time.sleep(INTERVAL)
            try:
                self.step()
            except (ArchiveError, OSError, ValueError) as error:
                # The heartbeat reports an outage.
                logger.debug("cannot list the newest backup and its WAL: %s", error)

    def step(self) -> None:
        """Request one check for each change. Raises ArchiveError, OSError, ValueError."""
        known = self._inventory()
        if known != self._known:
            self._known, self._reported = known, set()
            self._backups_left, self._segments_left = [], range(0)
            self._fits_one_page, self._compared = True, ""
        if known is None:
            return
        change = self._changed_backup(known) or self._missing_wal(known)
        if change and change not in self._reported:
            self._request_check(change)
            self._reported.add(change)

    def _changed_backup(self, known: Inventory) -> str:
        if self._backups_left:
            return self._compare_backups(known)
        present = self._digest_of_all_backups()
        if present and present == self._compared:
            return ""
        change = self._compare_backups(known)
        self._compared = present
        return change

    def _digest_of_all_backups(self) -> str:
        """Return '' if one request cannot list them."""
        if not self._fits_one_page:
            return ""
        objects = list(islice(self._archive.store.tree(BACKUP_DIRECTORY), PAGE))
        self._fits_one_page = len(objects) < PAGE
        return inventory.digest(objects) if self._fits_one_page else ""

    def _compare_backups(self, known: Inventory) -> str:
        if inventory.digest_of_sentinels(self._archive.store) != known.sentinels:
            return "the list of backups has changed"
        names = self._backups_left or list(known.chain)
        listed = inventory.digests_of_backups(self._archive.store, names[:BACKUPS])
        self._backups_left = names[BACKUPS:]
        return next((f"objects of {name} have changed" for name in listed if listed[name] != known.chain[name]), "")

    def _missing_wal(self, known: Inventory) -> str:
        *_, newest = known.chain
        start = Segment.parse(BackupName.parse(newest).start, known.segment_size)
        end = self._end(start.size)
        if end is None:
            return ""
        numbers = self._segments_left or range(start.number, end.number)
        missing = self._first_missing(self._directory.timeline(end.timeline), start, numbers[:SEGMENTS])
        self._segments_left = numbers[SEGMENTS:]
        return f"the WAL file {missing} is missing" if missing else ""

    def _first_missing(self, timeline: Timeline, start: Segment, numbers: range) -> str:
        """Return the first file that a recovery from ``start`` would lack among these segments, or ''."""
        for own, first, end in timeline.spans(start.size):
            span = range(first, numbers.stop if end is None else end)
            needed = [str(Segment(own, number, start.size)) for number in numbers if number in span]
            if own > start.timeline and self._is_lost(history_file(own)):
                return history_file(own)
            if missing := set(needed) - self._stored(needed):
                return min(missing)
        return ""

    def _is_lost(self, name: str) -> bool:
        return not self._directory.waits_since(name) and not self._archive.has(name)

    def _stored(self, needed: list[str]) -> set[str]:
        if len(needed) <= FEW_SEGMENTS:
            return set(filter(self._archive.has, needed))
        first, last = needed[0], needed[-1]
        # Without compression, the object has exactly the name, and a listing after it would skip it.
        return set(takewhile(lambda name: name[: len(last)] <= last, self._archive.names(after=first[:-1])))


class ChainWatch(Watch):
    """Watches the cluster's own archive. Only the leader has an inventory, so others send nothing."""

    def __init__(self, data: Path, archive: WalArchive) -> None:
        super().__init__(data)
        self._data, self._own = data, archive

    @property
    def _archive(self) -> WalArchive:
        return self._own

    def _inventory(self) -> Inventory | None:
        return inventory.read(self._data, self._own.store)

    def _request_check(self, change: str) -> None:
        logger.info("the archive needs a check: %s", change)
        (self._data.parent / STATE_DIRECTORY / CHECK_REQUEST).touch()
