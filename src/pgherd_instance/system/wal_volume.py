"""The WAL volume: its directories, who owns them, and its ballast.

Invariant: each WAL directory belongs to one data directory, whose ``pg_wal`` is an absolute link to it. A rename of the
data carries the link along, so a switch of generations needs no knowledge of this volume. Deleting data leaves its WAL
to :meth:`WalVolume.collect`.

A directory's name has a random part, and the identity of the data volume. If that volume was lost, the directory may
have the only copy of the last commits.
"""

from __future__ import annotations

import contextlib
import errno
import logging
import os
import re
import shutil
import time
from dataclasses import dataclass
from pathlib import Path

from pgarchive.system.durability import sync
from pgherd_instance.system import disk_space, lock, whole_files
from pgherd_instance.system.volume import VolumeLayout
from pgjobs.wal_volume import MOUNT, VARIABLE, Stage

logger = logging.getLogger(__name__)

WAL, NEXT, OLD = "pg_wal", "pg_wal.pgherd-next", "pg_wal.pgherd-old"
"""Names in a data directory. The last two exist only during a move, and no user would give them to a copy."""
RESERVE = 64 * disk_space.MEBIBYTE
"""Four segments of the usual size. It is also the size of the ballast."""
LINKED_WITHIN = 600.0
"""Seconds for which an empty directory stays. ``pg_basebackup`` creates its link afterwards."""
_NAME = re.compile(r"wal-[0-9a-f]{8}-[0-9a-f]{16}")


@dataclass(frozen=True)
class WalVolume:
    """``root`` contains the WAL directories. It is below the mount point, which only root may own."""

    root: Path
    stage: Stage

    @classmethod
    def of_pod(cls) -> WalVolume | None:
        """Return this pod's volume, if it has one. The path is resolved, because a pod root ends with its pod."""
        stage = Stage.of(os.environ.get(VARIABLE))
        if stage is Stage.ABSENT:
            return None
        return cls(Path(os.environ.get("PGHERD_POD_ROOT", "") + MOUNT).resolve() / "pgroot", stage)

    def measure(self) -> disk_space.Volume:
        return disk_space.measure(self.root.parent, least_reserve=RESERVE)

    def directories(self) -> list[Path]:
        return [entry for entry in self.root.iterdir() if _NAME.match(entry.name)]

    def locked(self) -> contextlib.AbstractContextManager[None]:
        """Exclude other moves and collections, in all processes of the pod."""
        return lock.locked(self.root / "lock")

    def new_directory(self, layout: VolumeLayout) -> Path:
        """Return an unused path. Call it with the lock."""
        if not layout.identity.exists():
            whole_files.write_durably(layout.identity, os.urandom(4).hex())
        return self.root / f"wal-{layout.identity.read_text()}-{os.urandom(8).hex()}"

    def collect(self, layout: VolumeLayout, *, streams: bool = False) -> None:
        """Delete the directories without a link. Call it with the lock.

        Those of another data volume stay until the member ``streams``. All stay while its data lacks its own WAL,
        because the two volumes may be from different times.
        """
        candidates = [directory for directory in self.directories() if not _awaits_link(directory)]
        linked = _linked_names(layout.root)
        if linked is None or is_lost(layout.data):
            return
        identity = layout.identity.read_text() if layout.identity.exists() else ""
        for directory in candidates:
            if directory.name not in linked and (streams or directory.name.startswith(f"wal-{identity}-")):
                logger.info("deleting %s, whose data directory no longer uses it", directory)
                sync(layout.root)  # deleted data must not return after a crash
                shutil.rmtree(directory)

    def keep_ballast(self) -> None:
        """Set space aside for a start. Read-only mode does not stop vacuum, so the volume can still fill up."""
        ballast = self.root / "ballast"
        if not (ballast.exists() and ballast.stat().st_size == RESERVE) and self.measure().has_space_for(RESERVE):
            with ballast.open("wb") as file:
                os.posix_fallocate(file.fileno(), 0, RESERVE)

    def release_ballast(self) -> None:
        """Delete the ballast if a server would lack the space to start."""
        if self.measure().free < RESERVE:
            (self.root / "ballast").unlink(missing_ok=True)


def target_of(link: Path) -> Path | None:
    """Return the directory on a WAL volume that this is a link to. A user's own link does not count."""
    try:
        target = link.readlink()
    except OSError as error:
        # ``is_symlink`` can hide a read error, and WAL without a link is deleted.
        if error.errno in (errno.ENOENT, errno.ENOTDIR, errno.EINVAL):
            return None
        raise
    return target if _NAME.match(target.name) else None


def is_lost(data: Path) -> bool:
    """True if the data's WAL was on a volume that the pod no longer has."""
    return target_of(data / WAL) is not None and not (data / WAL).exists()


def nearly_full(data_root: Path) -> str:
    """Name the volume on which the database is about to become read-only; empty if there is none."""
    if not disk_space.measure(data_root).has_space_for(0):
        return "the volume"
    volume = WalVolume.of_pod()
    return "the WAL volume" if volume is not None and not volume.measure().has_space_for(0) else ""


def _awaits_link(directory: Path) -> bool:
    return not any(directory.iterdir()) and time.time() < directory.stat().st_mtime + LINKED_WITHIN


def _linked_names(root: Path) -> set[str] | None:
    """Return the names of all linked directories. None if data was renamed meanwhile, which can hide its link."""
    before = _listing(root)
    targets = [target_of(root / directory / name) for directory in before[1] for name in (WAL, NEXT, OLD)]
    return {target.name for target in targets if target} if _listing(root) == before else None


def _listing(root: Path) -> tuple[int, dict[str, int]]:
    """Return the time of the last change, which is coarse, and the inode of each subdirectory."""
    with os.scandir(root) as entries:
        return root.stat().st_mtime_ns, {entry.name: entry.inode() for entry in entries if entry.is_dir()}
