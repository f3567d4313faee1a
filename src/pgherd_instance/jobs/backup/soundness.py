"""The regular check that the archive can restore the cluster, with the present credentials and keys."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from pgarchive import renewal, server
from pgarchive.archive import Archive, read_contents
from pgarchive.choose import windows
from pgarchive.contents import Contents
from pgarchive.survey import survey
from pgherd_instance.jobs.backup import continuity
from pgherd_instance.jobs.backup.archive_status import Check
from pgherd_instance.jobs.backup.continuity import UnarchivedWal
from pgherd_instance.system import whole_files
from pgherd_instance.system.volume import VolumeLayout

GAP = "the archive lacks WAL between its backups and the current data"
FUTILE = "futile-backup"
"""File with the name of a backup that was unusable from the start, as with credentials that may not read."""


@dataclass(frozen=True)
class Soundness:
    """Result of a check. ``contents`` is surveyed. ``wal`` is None on a replica, or if the server ``is_down``."""

    contents: Contents
    began: datetime
    wal: UnarchivedWal | None = None
    is_down: bool = False

    @property
    def for_status(self) -> Check:
        return Check(self.contents, self.broken, self.began)

    @property
    def broken(self) -> str:
        """The reason why no backup leads to the latest data; empty if one does, or if there is no backup yet."""
        contents = self.contents
        if not contents.backups:
            return next(iter(contents.damaged_sentinels), "")
        flaw = contents.flaw_of(contents.backups[-1])
        if self.wal is None:
            # Only a primary knows which of the missing WAL is still to come.
            return "" if windows(contents, contents.newest_timeline) else flaw
        if not continuity.has_gap(contents, self.wal):
            return ""
        return flaw or contents.unreadable.get(max(contents.unreadable, default=""), GAP)

    @property
    def why_full_backup(self) -> str:
        """The reason to take a full backup now, or ''. Corrupt pages are none, because it would have them too."""
        contents = self.contents
        if not contents.backups:
            return ""
        newest = contents.backups[-1]
        key = f"{newest.name} has an earlier encryption key" if newest.name in contents.earlier_key else ""
        doubt = "" if newest.corrupt_pages else contents.doubt_of(newest)
        return self.broken or contents.flaw_of(newest) or key or doubt


def check(archive: Archive, data: Path, earlier: Contents | None = None) -> Soundness:
    """Survey the archive. A primary first renews its history files. Raises Unavailable, NotOwner.

    ``earlier`` is that of ``read_contents``.
    """
    began = datetime.now(UTC)
    try:
        wal, is_down = continuity.unarchived_wal(data), False
    except server.ServerError:
        wal, is_down = None, True
    contents = read_contents(archive, earlier)
    if wal and renewal.renew_histories(archive, contents, data / "pg_wal", wal.timeline):
        contents = read_contents(archive)
    return Soundness(survey(archive, contents), began, wal, is_down)


def note_backup(data: Path, found: Soundness) -> None:
    """Remember if the backup that was just taken is unusable. The next one then waits for the schedule."""
    for newest in found.contents.backups[-1:]:
        if newest.name in found.contents.flaws:
            whole_files.write(VolumeLayout(data).archiver / FUTILE, newest.name)


def is_futile(data: Path, found: Soundness) -> bool:
    """True if another backup would probably be as unusable as the newest one."""
    with suppress(OSError):
        name = (VolumeLayout(data).archiver / FUTILE).read_text()
        return name in found.contents.flaws and name == found.contents.backups[-1].name
    return False
