"""WAL download with prefetching.

Invariant: a prefetched file is served only if this process fetched it from its own archive. Files left by another
process are never used. A miss is never cached, because the file may still arrive. Neither is a tail.

Files are fetched only as far ahead as keeps the server from waiting. The page cache counts as the container's memory,
so a file that arrives early is evicted, and the server reads it from the disk again.

A prefetch guesses the suffix. So does a standby that polls for a segment, between two listings.
"""

from __future__ import annotations

import contextlib
import shutil
import threading
import time
from collections.abc import Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from pathlib import Path

from pgarchive.errors import ArchiveError, Missing
from pgarchive.names import Segment, is_segment
from pgarchive.system.memory import Turns
from pgarchive.system.numbers import number
from pgarchive.wal import WalArchive

THREADS = 4
AHEAD = 32 << 20
"""The most bytes that are prefetched for each thread."""
FREE_SHARE = 16
"""Prefetched files take at most this fraction of the volume's free space, or else one file."""
LISTING_INTERVAL = 60.0
"""Seconds after which a standby looks again for a missing segment under all suffixes."""


def threads_of(variables: Mapping[str, str]) -> int:
    """Return how many WAL files are fetched at once. Raises ConfigurationError."""
    return number(variables, "WALG_DOWNLOAD_CONCURRENCY") or THREADS


class Loader:
    """Fetches WAL for one server. It owns ``directory``, which should be on the data directory's file system.

    ``last`` is the number of the last segment that is worth prefetching, unless the server gets well beyond it.
    """

    def __init__(self, archive: WalArchive, directory: Path, threads: int = THREADS, last: int | None = None) -> None:
        self._last, self._distance = last, 1
        self._listed: dict[str, float] = {}
        """The time at which a listing has lacked each segment."""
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
        was_ready = self._is_ready(name)
        if not self._take(name, target):
            self._download(name, target, or_tail=or_tail)
        segment = Segment.parse(name, target.stat().st_size)
        if not was_ready:
            self._distance *= 2
        elif self._is_ready(str(segment.plus(1))):
            self._distance -= 1
        self._load_ahead(segment)

    def _is_ready(self, name: str) -> bool:
        loading = self._loading.get(name)
        return loading is not None and loading.done()

    def _download(self, name: str, target: Path, *, or_tail: bool) -> None:
        now = time.monotonic()
        self._listed = listed = {one: at for one, at in self._listed.items() if now < at + LISTING_INTERVAL}
        try:
            self._archive.fetch(name, target, or_tail=or_tail, is_guess=name in listed and not or_tail)
        except Missing:
            self._listed = {name: now, **listed}
            raise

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

    def _load_ahead(self, segment: Segment) -> None:
        with self._lock:
            self._directory.mkdir(parents=True, exist_ok=True)
            room = min(self._ahead, shutil.disk_usage(self._directory).free // FREE_SHARE)
            count = max(1, room // segment.size)
            self._distance = min(max(1, self._distance), count)
            if self._last is not None and segment.number <= self._last + 1:
                count = min(count, self._last - segment.number)
            following = [str(segment.plus(ahead + 1)) for ahead in range(count)]
            for previous in set(self._loading) - set(following):
                self._loading.pop(previous).add_done_callback(partial(self._remove, previous))
            for desired in following[: self._distance]:
                loading = self._loading.get(desired)
                error = loading.exception() if loading and loading.done() else None
                if loading is None or error:
                    self._loading[desired] = self._threads.submit(self._load, desired)
                if isinstance(error, Missing):
                    break

    def _load(self, name: str) -> None:
        with self._turns.turn():
            self._archive.fetch(name, self._directory / name, is_guess=True)

    def _remove(self, name: str, _: Future[None]) -> None:
        with contextlib.suppress(OSError):
            (self._directory / name).unlink()
