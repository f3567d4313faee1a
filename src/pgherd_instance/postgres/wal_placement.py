"""Moves the WAL of a data directory to the WAL volume, or back (:mod:`pgherd_instance.system.wal_volume`).

1. ``pg_wal.pgherd-next`` gets a durable copy. It is a link or a directory.
2. ``pg_wal`` becomes ``pg_wal.pgherd-old``.
3. ``pg_wal.pgherd-next`` becomes ``pg_wal``. This commits the move.
4. ``pg_wal.pgherd-old`` is deleted.

Invariant: ``pg_wal`` is complete or absent, so no server starts with a part of its WAL. After a crash before step 3,
the original returns. A link without a target is never given an empty one.
"""

from __future__ import annotations

import logging
import os
import shutil
from pathlib import Path

from pgarchive.system.durability import ASIDE, sync
from pgherd_instance.postgres import postmaster
from pgherd_instance.postgres.data_directory import delete_scratch
from pgherd_instance.system import disk_space
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.volume import VolumeLayout
from pgherd_instance.system.wal_volume import NEXT, OLD, WAL, WalVolume, is_lost, target_of
from pgjobs.wal_volume import Stage

logger = logging.getLogger(__name__)


def place_wal(directory: Path) -> str:
    """Move the WAL to where this pod keeps it. Return why it stays where it is, which does not prevent a start.

    ``directory`` is the data directory or one next to it.
    """
    volume = WalVolume.of_pod()
    if volume is None:
        return ""
    try:
        with volume.locked():
            _end_move(directory)
            is_on_volume = target_of(directory / WAL) is not None
            if (directory / WAL).is_dir() and is_on_volume != (volume.stage is Stage.USE):
                _move(volume, directory)
    except (OSError, InstanceError) as error:
        logger.warning("cannot move the WAL of %s: %s", directory, error)
        return getattr(error, "strerror", None) or str(error)
    return ""


def place_all(layout: VolumeLayout) -> None:
    """Move WAL before Patroni and the archiver start. Data that no server runs on only leaves the volume."""
    if volume := WalVolume.of_pod():
        for directory in [layout.data] if volume.stage is Stage.USE else layout.all_data():
            place_wal(directory)


def repair(layout: VolumeLayout) -> None:
    """Clean up after an earlier pod, before anything reads WAL. No other process may run."""
    if volume := WalVolume.of_pod():
        for directory in layout.all_data():
            _end_move(directory)
            _follow_volume(volume, directory)
    # These copies would be continued, and never finish.
    for directory in filter(is_lost, (layout.staging, layout.standby)):
        delete_scratch(directory)


def basebackup_options(directory: Path) -> list[str]:
    """Return the options with which ``pg_basebackup`` streams to the WAL volume, unless kept WAL crowds that."""
    volume, layout = WalVolume.of_pod(), VolumeLayout(directory)
    if volume is None or volume.stage is not Stage.USE:
        return []
    try:
        with volume.locked():
            free = volume.measure().free
            has_space = free >= min(volume.measure().size // 2, disk_space.measure(layout.root).free)
            return [f"--waldir={volume.new_directory(layout)}"] if has_space else []
    except OSError as error:
        logger.warning("cannot use the WAL volume for the copy: %s", error)
        return []


def _move(volume: WalVolume, directory: Path) -> None:
    if postmaster.has_processes(directory):
        raise InstanceError("processes of the previous server were still running")
    is_outward = volume.stage is Stage.USE
    space, field = (volume.measure(), "walVolume") if is_outward else (disk_space.measure(directory), "volume")
    size = disk_space.used_by(directory / WAL)
    if not space.has_space_for(size):
        raise InstanceError(f"spec.{field}.size leaves no space for {size >> 20} MiB of WAL")
    copy = volume.new_directory(VolumeLayout(directory)) if is_outward else directory / NEXT
    logger.info("moving %d MiB of WAL to the %s volume", size >> 20, "WAL" if is_outward else "data")
    try:
        if is_outward:
            (directory / NEXT).symlink_to(copy)
        _copy(directory / WAL, copy)
        for parent in (volume.root, volume.root.parent, directory):
            sync(parent)
        (directory / WAL).rename(directory / OLD)
        sync(directory)
        (directory / NEXT).rename(directory / WAL)
    finally:
        _end_move(directory)


def _copy(source: Path, copy: Path) -> None:
    """Copy a tree durably, and stop at the first error. The archiver needs the modification times."""
    copy.mkdir(mode=0o700)
    for entry in source.iterdir():
        if entry.is_dir():
            _copy(entry, copy / entry.name)
        else:
            sync(shutil.copy2(entry, copy / entry.name))
    sync(copy)


def _end_move(directory: Path) -> None:
    """Undo a move that is not committed, and delete the copy that is not in use."""
    if os.path.lexists(directory / NEXT) and os.path.lexists(directory / OLD):
        (directory / OLD).rename(directory / WAL)
    for unused in (directory / NEXT, directory / OLD):
        if os.path.lexists(unused) and (directory / WAL).is_dir():
            sync(directory)
            _delete(unused)
            sync(directory)


def _delete(wal: Path) -> None:
    files = target_of(wal) if wal.is_symlink() else wal
    if files is not None and files.exists():
        shutil.rmtree(files)
    wal.unlink(missing_ok=True)


def _follow_volume(volume: WalVolume, directory: Path) -> None:
    """Point the link at this pod's volume. Without containers, a copy of a claim has another path."""
    target, aside = target_of(directory / WAL), directory / f"{ASIDE}{WAL}"
    if target is not None and target.parent != volume.root:
        aside.unlink(missing_ok=True)
        aside.symlink_to(volume.root / target.name)
        aside.rename(directory / WAL)
