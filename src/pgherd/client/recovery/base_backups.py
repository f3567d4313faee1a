"""Base backups as results show them, from the entries of ``pgarchive list --json``."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

import msgspec

from pgherd.client.recovery.archive import ArchiveContent, Window
from pgherd.client.recovery.sizes import Entry, data_size


class BackupProof(msgspec.Struct, frozen=True):
    """The last test restore of a backup."""

    finished: datetime
    seconds: int
    problem: str = ""
    """Empty if it has passed."""
    tables: int = 0
    rows: int = 0


class BaseBackup(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """One base backup. Sizes are in bytes."""

    name: str
    started: datetime
    finished: datetime
    start_lsn: str
    finish_lsn: str
    timeline: int
    parent: str | None = None
    """The backup that an increment is based on."""
    no_increment: str = ""
    """Why it is a full backup, although an increment was due."""
    corrupt_pages: tuple[str, ...] = ()
    permanent: bool = False
    """True for a kept backup, which no retention deletes."""
    server_version: int | None = None
    system_identifier: str = ""
    data_size: int | None = None
    """The size of the restored data, if it was recorded."""
    largest_data_size: int = 0
    """The same, or else an upper bound."""
    uncompressed_size: int = 0
    compressed_size: int = 0
    proof: BackupProof | None = None
    not_tested: str = ""
    """Why the last proof could not run."""


@dataclass(frozen=True)
class OtherVersion:
    """The backups of a major version that the cluster ran at another time."""

    version: int
    backups: Sequence[BaseBackup]
    restorable: Sequence[Window]


def base_backups(entries: Sequence[Entry]) -> list[BaseBackup]:
    """Convert the entries of one major version."""
    return [msgspec.convert({**entry, "largestDataSize": data_size(entry, entries)}, BaseBackup) for entry in entries]


def other_versions(content: ArchiveContent) -> list[OtherVersion]:
    return [OtherVersion(one.major, base_backups(one.backups), one.windows or ()) for one in content.others]


def backup_notes(backups: Sequence[Entry]) -> list[str]:
    """Warnings about the latest backups."""
    bad = [backup for backup in backups if (backup.get("proof") or {}).get("problem")][-1:]
    full = [backup for backup in backups[-1:] if backup.get("noIncrement")]
    corrupt = [backup for backup in backups if backup.get("corruptPages")]
    return [
        *(f"{backup['name']} has corrupt pages: {', '.join(backup['corruptPages'])}" for backup in corrupt),
        *(f"{backup['name']} failed verification: {backup['proof']['problem']}" for backup in bad),
        *(f"{backup['name']} was not tested: {backup['notTested']}" for backup in backups if backup.get("notTested")),
        *(
            f"{backup['name']} is a full backup, because an incremental one was not possible: {backup['noIncrement']}"
            for backup in full
        ),
    ]
