"""Hands a permanent backup back to the retention.

Only ``metadata.json`` changes, as with WAL-G's ``backup-mark``. It overrides the sentinel, which is never replaced.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from pgarchive import sentinel
from pgarchive.archive import backups, open_archive
from pgarchive.catalog import directories_of
from pgarchive.names import BackupName
from pgarchive.store import SHORT_PATIENCE


def release(variables: Mapping[str, str], name: str) -> bool:
    """Release the backup in whichever major version has it. Return False if none has it as a permanent one.

    Raises ArchiveError.
    """
    is_released = False
    for place in directories_of(variables):
        archive = open_archive(place, SHORT_PATIENCE)
        for backup in backups(archive):
            if backup.name == name and backup.permanent:
                metadata = sentinel.metadata(replace(backup, permanent=False))
                archive.store.write(f"{BackupName.parse(name).directory}/metadata.json", [metadata])
                is_released = True
    return is_released
