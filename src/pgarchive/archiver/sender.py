"""WAL files on their way into the archive, several at once.

Invariants:

* a file is marked after the archive has it, never before;
* the archive has no WAL of a timeline whose history it lacks: a restore would not find it, or would mix it with that of
  another member which was promoted to the same number.

What was sent ahead and failed is not an error: it is asked for later, and then sent again.
"""

from __future__ import annotations

import logging
import threading
from concurrent.futures import CancelledError, Future, ThreadPoolExecutor, wait

from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.errors import ArchiveError, Postponed, Unavailable
from pgarchive.names import is_history
from pgarchive.wal import WalArchive

logger = logging.getLogger(__name__)

THREADS = 4
AHEAD = 64
"""Files that are sent because one was asked for."""
LAST_CHANCE = 5.0
"""Seconds that a server which was told to stop waits for its archive, however often it asks."""
PAUSE = 0.25
"""Seconds between looks whether the server stops."""


class Sender:
    """Sends what one server wants to have archived."""

    def __init__(self, archive: WalArchive, folder: WalDirectory) -> None:
        self._archive, self._folder = archive, folder
        self._threads = ThreadPoolExecutor(THREADS, "sender")
        self._sending: dict[str, Future[None]] = {}
        self._lock = threading.Lock()

    def push(self, name: str) -> None:
        """Wait until the archive has this file; meanwhile others that wait are sent, too.

        Raises ArchiveError or OSError.
        """
        if self._folder.is_marked(name):
            return
        sending = self._start(name)
        self._send_ahead()
        while not wait([sending], timeout=PAUSE).done:
            if (self._folder.stopping_for() or 0) > LAST_CHANCE:
                raise Postponed(f"{name} is not archived yet; the server stops, and asks again after its next start")
        try:
            sending.result()
        except CancelledError:
            raise Unavailable(f"{name} was not sent: {self._archive} took none of the files before it") from None

    def _send_ahead(self) -> None:
        waiting = self._folder.waiting()
        self._folder.forget(but=frozenset(waiting))
        histories = [name for name in waiting if is_history(name)]
        for name in histories or waiting[:AHEAD]:
            if not (self._folder.is_marked(name) or self._folder.is_outdated(name)):
                self._start(name)

    def _start(self, name: str) -> Future[None]:
        with self._lock:
            sending = self._sending.get(name)
            if sending is None:
                sending = self._sending[name] = self._threads.submit(self._send, name)
            return sending

    def _send(self, name: str) -> None:
        try:
            self._archive.push(self._folder.path / name)
            self._folder.mark(name)
        except (ArchiveError, OSError) as error:
            logger.warning("%s is not archived: %s", name, error)
            self._give_up_the_queue()
            raise
        finally:
            with self._lock:
                self._sending.pop(name, None)

    def _give_up_the_queue(self) -> None:
        """What waits for a thread would fail as well, and keep the next question waiting."""
        with self._lock:
            for name, sending in list(self._sending.items()):
                if sending.cancel():
                    del self._sending[name]
