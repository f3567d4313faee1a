"""Parallel WAL upload.

Invariants:

* A file is marked only after it is in the archive.
* A timeline's history file is archived before its WAL. Otherwise a restore would miss that WAL, or mix it with WAL of
  another member that was promoted to the same timeline number.

A failed speculative upload is not an error. It is retried when PostgreSQL requests the file.
"""

from __future__ import annotations

import logging
import threading
from concurrent.futures import CancelledError, Future, ThreadPoolExecutor, wait

from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.errors import ArchiveError, Postponed, Unavailable
from pgarchive.names import is_history
from pgarchive.system.memory import Turns
from pgarchive.wal import WalArchive

logger = logging.getLogger(__name__)

THREADS = 4
AHEAD = 64
"""Maximum number of files that one request starts to upload."""
LAST_CHANCE = 5.0
"""Total seconds that a server waits for the archive during shutdown."""
PAUSE = 0.25
"""Seconds between checks for a shutdown."""


class Sender:
    """Uploads the WAL of one server."""

    def __init__(self, archive: WalArchive, directory: WalDirectory) -> None:
        self._archive, self._directory = archive, directory
        self._threads = ThreadPoolExecutor(THREADS, "sender")
        self._turns = Turns()
        self._sending: dict[str, Future[None]] = {}
        self._lock = threading.Lock()

    def push(self, name: str) -> None:
        """Wait until this file is archived, and upload other ready files in parallel.

        Raises ArchiveError or OSError.
        """
        if self._directory.is_marked(name):
            return
        sending = self._start(name)
        self._send_ahead()
        while not wait([sending], timeout=PAUSE).done:
            if (self._directory.stopping_for() or 0) > LAST_CHANCE:
                raise Postponed(f"{name} is not archived yet; the server stops, and asks again after its next start")
        try:
            sending.result()
        except CancelledError:
            raise Unavailable(f"{name} was not sent: {self._archive} took none of the files before it") from None

    def _send_ahead(self) -> None:
        waiting = self._directory.waiting()
        self._directory.clear_marks(but=frozenset(waiting))
        histories = [name for name in waiting if is_history(name)]
        for name in histories or waiting[:AHEAD]:
            if not (self._directory.is_marked(name) or self._directory.is_outdated(name)):
                self._start(name)

    def _start(self, name: str) -> Future[None]:
        with self._lock:
            sending = self._sending.get(name)
            if sending is None:
                sending = self._sending[name] = self._threads.submit(self._send, name)
            return sending

    def _send(self, name: str) -> None:
        try:
            with self._turns.turn():
                self._archive.push(self._directory.path / name)
            self._directory.mark(name)
        except (ArchiveError, OSError) as error:
            logger.warning("%s is not archived: %s", name, error)
            self._give_up_the_queue()
            raise
        finally:
            with self._lock:
                self._sending.pop(name, None)

    def _give_up_the_queue(self) -> None:
        """Cancel queued uploads, which would fail too and delay the next request."""
        with self._lock:
            for name, sending in list(self._sending.items()):
                if sending.cancel():
                    del self._sending[name]
