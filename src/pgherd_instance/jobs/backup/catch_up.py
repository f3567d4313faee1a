"""Repeats the work on the archive that must not delay a server's start. The supervisor runs it while some is left.

It creates the archive's directory, and uploads the WAL from before a switch (:mod:`unsent_wal`).
"""

from __future__ import annotations

import logging
import os
import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path

from pgarchive.errors import ArchiveError, ForeignContent
from pgarchive.names import Segment, is_history, is_segment
from pgarchive.ownership.record import version_in, with_version, without_version
from pgarchive.system import environment
from pgarchive.wal import open_archive
from pgarchive.wal_records import PAGE, is_written
from pgherd_instance.config import own_archive
from pgherd_instance.postgres import connection
from pgherd_instance.system import disk_space, supervision
from pgherd_instance.system.volume import VolumeLayout

logger = logging.getLogger(__name__)


def main(_: Sequence[str]) -> int:
    """Return 1 if work is left."""
    layout = VolumeLayout(connection.data())
    is_complete = all([own_archive.create_missing_directory(layout), _upload_unsent_wal(layout)])
    if is_complete:
        layout.check_needed.touch()  # a backup may have failed, or reported a gap
    return 0 if is_complete else 1


def _upload_unsent_wal(layout: VolumeLayout) -> bool:
    """Return False if files are left. They are given up if the database needs their space, or has no archive now."""
    if not layout.unsent_wal.exists():
        return True
    if own := os.environ.get(supervision.WAL_ENVIRONMENT):
        try:
            for directory in layout.unsent_wal.iterdir():
                _upload(directory, _of_version(environment.enter(Path(own)), int(directory.name)))
                directory.rmdir()
            layout.unsent_wal.rmdir()
        except (ArchiveError, OSError) as error:
            logger.warning("the WAL from before the last upgrade, restore or rollback is not archived yet: %s", error)
        else:
            return True
        if disk_space.measure(layout.root).has_space_for(0):
            return False
        logger.error("the volume is nearly full, so that WAL is discarded. Its time cannot be restored")
    shutil.rmtree(layout.unsent_wal)
    return True


def _of_version(variables: Mapping[str, str], major: int) -> Mapping[str, str]:
    """Return the variables with which this version archived. A prefix that the user has set serves all versions."""
    is_by_version = str(version_in(variables)) == connection.major()
    return with_version(without_version(variables), major) if is_by_version else variables


def _upload(directory: Path, variables: Mapping[str, str]) -> None:
    """Upload and delete each file, in PostgreSQL's order."""
    archive = open_archive(variables)
    for file in sorted(directory.iterdir(), key=lambda file: (not is_history(file.name), file.name)):
        try:
            if not _is_reused(file):
                archive.push(file)
                logger.info("archived %s of PostgreSQL %s", file.name, directory.name)
        except ForeignContent as error:
            logger.error("%s is discarded: %s", file.name, error)
        file.unlink()


def _is_reused(file: Path) -> bool:
    """True if the old data has served again, and its server has recycled the file after dealing with it."""
    if not is_segment(file.name):
        return False
    with file.open("rb") as content:
        return not is_written(content.read(PAGE), Segment.parse(file.name, file.stat().st_size).start)
