"""Keeps a restored copy within the disk space and memory that its pod can spare.

Invariant: the copy stops before the member's own server becomes read-only, whatever size was estimated for it.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from pgarchive.restore import restore
from pgarchive.restore.restore import threads_of
from pgarchive.system.memory import CONTAINER, MEBIBYTE, Memory
from pgherd_instance.postgres import postmaster
from pgherd_instance.system import disk_space, threads
from pgherd_instance.system.errors import InstanceError

LEAST_FREE = 32 * MEBIBYTE
"""Bytes that stay free on a volume without a member."""
SERVER = 40 * MEBIBYTE
"""Memory of a recovering server and its restore command, without ``shared_buffers``."""
FEWEST_BUFFERS, MOST_BUFFERS = 4 * MEBIBYTE, 128 * MEBIBYTE
FASTEST = 2**30
"""Bytes per second that a recovering server is assumed to use up at most."""
QUICKEST, SLOWEST = 0.005, 0.5
"""Seconds between two measurements."""


class NoHeadroom(InstanceError):
    """The pod lacks disk space or memory for the copy. This says nothing about the backup."""


@dataclass(frozen=True)
class Headroom:
    """``directory`` is on the copy's volume. ``has_member`` is True if a member's data is on it too."""

    directory: Path
    has_member: bool = True
    memory: Memory = CONTAINER

    def require_disk(self, size: int = 0, cure: str = "") -> None:
        """Raise NoHeadroom unless ``size`` more bytes may be written."""
        free, kept = self._disk()
        if free - size < kept:
            fix = (cure or "increase spec.volume.size") + (", or restore into a new cluster" if self.has_member else "")
            beside = " next to the current data" if self.has_member else ""
            raise NoHeadroom(
                f"{free >> 20} MiB are free on the volume, but {-(-(size + kept) // MEBIBYTE)} are needed{beside}. "
                f"To fix: {fix}"
            )

    def server_settings(self) -> dict[str, str]:
        """Return parameters with which a server on the copy fits into the memory. Raises NoHeadroom."""
        usage = self.memory.usage()
        if usage.spare < SERVER + FEWEST_BUFFERS:
            raise NoHeadroom(usage.shortage(SERVER + FEWEST_BUFFERS))
        buffers = min(max((usage.spare - SERVER) // 4, FEWEST_BUFFERS), MOST_BUFFERS)
        return {"shared_buffers": f"{buffers >> 20}MB", "maintenance_work_mem": f"{buffers >> 21}MB"}

    def restore_options(self, variables: Mapping[str, str]) -> restore.Options:
        """Return options with which a restore raises NoHeadroom or NoMemory instead of using too much."""
        return restore.Options(threads=threads_of(variables), before_write=self.require_disk, memory=self.memory)

    @contextlib.contextmanager
    def watching(self, data: Path) -> Iterator[None]:
        """Stop the server on ``data`` as soon as disk or memory runs short. The block then raises NoHeadroom."""
        shortages: list[NoHeadroom] = []

        def watch(ended: threading.Event) -> None:
            pause = 0.0
            while not ended.wait(pause):
                try:
                    pause = min(max(self._spare() / FASTEST, QUICKEST), SLOWEST)
                except NoHeadroom as shortage:
                    shortages[:] = shortages or [shortage]
                    # A fast shutdown would first finish the WAL record, which can copy a whole database.
                    postmaster.stop(data)
                    pause = QUICKEST

        try:
            with threads.beside_block(watch, "headroom"):
                yield
        finally:
            # Also without an error: a server that was stopped at the last moment has not shut down cleanly.
            if shortages:
                raise shortages[0] from None

    def _disk(self) -> tuple[int, int]:
        """Return the bytes that are free, and those that must stay free."""
        volume = disk_space.measure(self.directory)
        return volume.free, int(2 * volume.reserve) if self.has_member else LEAST_FREE

    def _spare(self) -> int:
        """Return the bytes of disk or memory that are left, whichever is less. Raises NoHeadroom."""
        self.require_disk()
        usage, (free, kept) = self.memory.usage(), self._disk()
        if usage.spare < 0:
            raise NoHeadroom(usage.shortage())
        return min(usage.spare, free - kept)
