"""The WAL that the old server had not archived when a switch stopped it.

No server archives from the old data again, and its directory is deleted sooner or later. So its waiting files get a
second name in :attr:`VolumeLayout.unsent_wal`, in a directory for its major version. ``jobs.backup.catch_up`` uploads
them. Without them, the time just before the switch cannot be restored.
"""

from __future__ import annotations

import logging
import os
import shutil
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.names import Segment, is_segment
from pgarchive.system.durability import sync
from pgherd_instance.generations.journal import Journal
from pgherd_instance.system import disk_space
from pgherd_instance.system.volume import VolumeLayout
from pgjobs.values import parse_lsn

logger = logging.getLogger(__name__)


def link(layout: VolumeLayout, entry: Journal) -> None:
    """Keep the files that need no copy, after the swap. Never fails, because clients wait and :func:`keep` follows."""
    with suppress(OSError):
        for file, kept in _waiting(layout, entry):
            os.link(file, kept)


def keep(layout: VolumeLayout, entry: Journal) -> None:
    """Keep all files durably, also those on a WAL volume, unless the database needs the space. Raises OSError."""
    for file, kept in _waiting(layout, entry):
        if not disk_space.measure(layout.root).has_space_for(file.stat().st_size):
            logger.error("the volume has no space for unarchived WAL of PostgreSQL %s from %s on", entry.source, file)
            break
        # A name in the directory itself stands for a complete file.
        unfinished = layout.directory / "unsent-segment"
        sync(shutil.copy2(file, unfinished))
        unfinished.rename(kept)
    with suppress(FileNotFoundError):  # there were none, or they are uploaded
        for directory in (layout.unsent_wal / entry.source, layout.unsent_wal, layout.archiver):
            sync(directory)


def _waiting(layout: VolumeLayout, entry: Journal) -> Iterator[tuple[Path, Path]]:
    """Yield each file that is not kept yet, with its place. WAL from the shutdown checkpoint on has no commits."""
    if not (entry.folders and entry.checkpoint):
        return
    wal, directory = WalDirectory(layout.beside(entry.folders[1]), ""), layout.unsent_wal / entry.source
    for name in wal.waiting():
        file = wal.path / name
        if not file.exists() or (directory / name).exists():
            continue
        if is_segment(name) and Segment.parse(name, file.stat().st_size).plus(1).start > parse_lsn(entry.checkpoint):
            continue
        directory.mkdir(parents=True, exist_ok=True)
        yield file, directory / name
