"""WAL download with prefetching.

Invariant: a prefetched file is served only if this process fetched it from its own archive. Files left by another
process are never used. A miss is never cached, because the file may still arrive. Neither is a tail.
"""

from __future__ import annotations

import contextlib
import shutil
import threading
from collections.abc import Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from pathlib import Path

from pgarchive.errors import ArchiveError
from pgarchive.names import Segment, is_segment
from pgarchive.system.memory import Turns
from pgarchive.system.numbers import number
from pgarchive.wal import WalArchive

THREADS = 4
AHEAD = 32 << 20
"""Bytes that are prefetched for each thread."""
FREE_SHARE = 16
"""Prefetched files take at most this fraction of the volume's free space, or else one file."""


def threads_of(variables: Mapping[str, str]) -> int:
    """Return how many WAL files are fetched at once. Raises ConfigurationError."""
    return number(variables, "WALG_DOWNLOAD_CONCURRENCY") or THREADS


class Loader:
    """Fetches WAL for one server. It owns ``directory``, which should be on the data directory's file system."""

    def __init__(self, archive: WalArchive, directory: Path, threads: int = THREADS) -> None:
        self._archive, self._directory, self._ahead = archive, directory, threads * AHEAD
        self._threads = ThreadPoolExecutor(threads, "loader")
        self._turns = Turns()
        self._loading: dict[str, Future[None]] = {}
        self._lock = threading.Lock()
        self.clear()

    def fetch(self, name: str, target: Path, *, or_tail: bool = False) -> None:
        """Like ``WalArchive.fetch``, but also prefetch the next segments.

        Nothing is prefetched for ``pg_rewind``, which is recognized by a target with the file's own name.
        """
        if not is_segment(name) or target.name == name:
            self._archive.fetch(name, target)
            return
        if not self._take(name, target):
            self._archive.fetch(name, target, or_tail=or_tail)
        self._load_ahead(name, target.stat().st_size)

    def clear(self) -> None:
        """Discard all prefetched files."""
        with self._lock:
            for loading in self._loading.values():
                loading.cancel()
            self._loading.clear()
            shutil.rmtree(self._directory, ignore_errors=True)

    def close(self) -> None:
        """End the downloads, and remove the directory."""
        self._threads.shutdown(cancel_futures=True)
        self.clear()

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
        with self._lock:
            self._directory.mkdir(parents=True, exist_ok=True)
            room = min(self._ahead, shutil.disk_usage(self._directory).free // FREE_SHARE)
            following = [str(segment.plus(count)) for count in range(1, 1 + max(1, room // size))]
            for previous in set(self._loading) - set(following):
                self._loading.pop(previous).add_done_callback(partial(self._remove, previous))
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
