"""The files on this volume from which a new replica can be built, so that only changed pages come from the leader.

They are those of a replica that is rebuilt, of an interrupted copy, or of the previous data after a restore.
"""

from __future__ import annotations

import logging
from pathlib import Path

from pgarchive.restore.restored_parts import MARK
from pgherd_instance.system import tablespaces, wal_volume
from pgherd_instance.system.volume import VolumeLayout, major_of

logger = logging.getLogger(__name__)


def keep(data: Path) -> None:
    """Move discarded data to the staging directory, unless it is more than a plain directory or that one is taken."""
    staging = VolumeLayout(data).staging
    has_users_link = (data / "pg_wal").is_symlink() and wal_volume.target_of(data / "pg_wal") is None
    is_plain = not (data.is_symlink() or has_users_link or tablespaces.exist(data))
    if major_of(data) and is_plain and not staging.exists():
        logger.info("keeping the files of the discarded data, to copy only what differs")
        data.rename(staging)


def similar(data: Path, major: str) -> Path | None:
    """Return earlier data of this major version. It is only read."""
    layout = VolumeLayout(data)
    return next((one for one in (layout.fallback, *layout.all_previous()) if major_of(one) == major), None)


def exist(data: Path, major: str) -> bool:
    """True if there are such files. An interrupted restore does not count, because it continues by itself."""
    staging = VolumeLayout(data).staging
    if (staging / MARK).exists() or tablespaces.exist(staging):
        return False
    # pg_basebackup may not have got to the file with the version.
    return (major_of(staging) in ("", major) and (staging / "base").is_dir()) or similar(data, major) is not None
