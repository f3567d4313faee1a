"""WAL download with prefetching.

Invariant: a prefetched file is served only if this process fetched it from its own archive. Files left by another
process are never used. A miss is never cached, because the file may still arrive.
"""

from __future__ import annotations

import contextlib
import shutil
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from pathlib import Path

from pgarchive.errors import ArchiveError
from pgarchive.memory import Turns
from pgarchive.names import Segment, is_segment
from pgarchive.wal import WalArchive

THREADS = 4
AHEAD = 8
"""Number of 16 MB segments to prefetch. With larger segments, fewer are prefetched."""
KEPT = AHEAD * (16 << 20)


class Loader:
    """Fetches WAL for one server. It owns ``directory``, which should be on the data directory's file system."""

    def __init__(self, archive: WalArchive, directory: Path) -> None:
        self._archive, self._directory = archive, directory
        self._threads = ThreadPoolExecutor(THREADS, "loader")
        self._turns = Turns()
        self._loading: dict[str, Future[None]] = {}
        self._lock = threading.Lock()
        self.clear()

    def fetch(self, name: str, target: Path) -> None:
        """Like ``WalArchive.fetch``, but also prefetch the next segments.

        Nothing is prefetched for ``pg_rewind``, which is recognized by a target with the file's own name.
        """
        if not is_segment(name) or target.name == name:
            self._archive.fetch(name, target)
            return
        if not self._take(name, target):
            self._archive.fetch(name, target)
        self._load_ahead(name, target.stat().st_size)

    def clear(self) -> None:
        """Discard all prefetched files."""
        with self._lock:
            for loading in self._loading.values():
                loading.cancel()
            self._loading.clear()
            shutil.rmtree(self._directory, ignore_errors=True)

    def _take(self, name: str, target: Path) -> bool:
        """Move the loaded file into place; False when there is none, or it could not be loaded."""
        with self._lock:
            loading = self._loading.pop(name, None)
        if loading is None or loading.cancel():
            return False
        try:
            loading.result()
            shutil.move(self._directory / name, target)
        except (ArchiveError, OSError):
            return False
        return True

    def _load_ahead(self, name: str, size: int) -> None:
        segment = Segment.parse(name, size)
        following = [str(segment.plus(count)) for count in range(1, 1 + max(1, min(AHEAD, KEPT // size)))]
        with self._lock:
            for previous in set(self._loading) - set(following):
                self._loading.pop(previous).add_done_callback(partial(self._remove, previous))
            self._directory.mkdir(parents=True, exist_ok=True)
            for desired in following:
                loading = self._loading.get(desired)
                if loading is None or (loading.done() and loading.exception()):
                    self._loading[desired] = self._threads.submit(self._load, desired)

    def _load(self, name: str) -> None:
        with self._turns.turn():
            self._archive.fetch(name, self._directory / name)

    def _remove(self, name: str, _: Future[None]) -> None:
        with contextlib.suppress(OSError):
            (self._directory / name).unlink()
