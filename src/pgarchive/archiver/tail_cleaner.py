"""Deletes the tails of segments that are archived. It has its own thread, so that no upload waits for a deletion."""

from __future__ import annotations

import logging
import threading
import time

from pgarchive.errors import ArchiveError, Refused
from pgarchive.wal import WalArchive

logger = logging.getLogger(__name__)

AFTER_REFUSAL = 6 * 3600.0
"""Seconds without deletions after the store has refused one."""


class TailCleaner:
    """Tails that a failure leaves behind are deleted by the retention."""

    def __init__(self, archive: WalArchive) -> None:
        self._archive = archive
        self._since = ""
        self._thread: threading.Thread | None = None
        self._paused_until = 0.0

    def add(self, segment: str) -> None:
        """Note an archived segment that may have a tail."""
        if time.monotonic() >= self._paused_until:
            self._since = self._since or segment

    def step(self) -> None:
        """Start to delete the noted tails, unless a deletion is running."""
        if self._since and not (self._thread and self._thread.is_alive()):
            self._thread = threading.Thread(target=self._delete, args=[self._since], daemon=True, name="old tails")
            self._thread.start()
            self._since = ""

    def _delete(self, since: str) -> None:
        try:
            self._archive.delete_superseded_tails(since)
        except ArchiveError as error:
            logger.warning("uploads of unfinished WAL files that are now complete stay until they expire: %s", error)
            if isinstance(error, Refused):
                self._paused_until = time.monotonic() + AFTER_REFUSAL
