"""The regular check that the archive can restore the cluster, with the present credentials and keys."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from itertools import chain
from pathlib import Path

from psycopg.conninfo import make_conninfo

from pgarchive import inventory, server
from pgarchive.archive import Archive, read_contents
from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.choose import windows
from pgarchive.contents import Contents
from pgarchive.errors import Refused
from pgarchive.expiry import renewal
from pgarchive.inventory import Inventory
from pgarchive.names import Segment, Timeline, is_segment
from pgarchive.segment_index import SegmentIndex
from pgarchive.survey import survey
from pgherd_instance.jobs.backup.archive_status import Check
from pgherd_instance.postgres import connection
from pgherd_instance.system import whole_files
from pgherd_instance.system.volume import VolumeLayout
from pgjobs.values import parse_lsn

GAP = "the archive lacks WAL between its backups and the current data"
EMPTIED = "all base backups have disappeared from the archive"
FUTILE = "futile-backup"
"""File with the name of a backup that was unusable from the start, as with credentials that may not read."""

CURRENT_SEGMENT = "SELECT pg_walfile_name(pg_current_wal_flush_lsn())"
REPLAYED = "SELECT pg_last_wal_replay_lsn()::text"


@dataclass(frozen=True)
class Soundness:
    """Result of a check. ``contents`` is surveyed. ``wal`` is None on a replica, or if the server ``is_down``."""

    contents: Contents
    began: datetime
    wal: UnarchivedWal | None = None
    is_down: bool = False
    had_backups: bool = False

    @property
    def for_status(self) -> Check:
        return Check(self.contents, self.broken, self.began)

    @property
    def broken(self) -> str:
        """The reason why no backup leads to the latest data; empty if one does, or if there is no backup yet."""
        contents = self.contents
        if not contents.backups:
            return next(iter(contents.damaged_sentinels), EMPTIED if self.had_backups else "")
        newest = contents.backups[-1]
        flaw = contents.flaw_of(newest)
        doubt = contents.corruption_of(newest)
        if doubt and not (flaw or newest.corrupt_pages or contents.is_damaged(newest)):
            # A proof has failed on the WAL or on the data, and older backups may share both.
            return doubt
        if self.wal is None:
            # Only a leader knows which of the missing WAL is still to come.
            return "" if windows(contents, contents.newest_timeline) else flaw or doubt
        if not has_gap(contents, self.wal):
            return ""
        missing = first_missing(contents, self.wal)
        gap = f"the archive lacks the WAL file {missing}" if missing else ""
        return flaw or gap or doubt or contents.unreadable.get(max(contents.unreadable, default=""), GAP)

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


def check(archive: Archive, data: Path, earlier: Contents | None = None, *, is_standby_leader: bool) -> Soundness:
    """Survey the archive. A leader first renews its history files and its inventory. Raises Unavailable, NotOwner.

    ``earlier`` is that of ``read_contents``.
    """
    began = datetime.now(UTC)
    try:
        wal, is_down = unarchived_wal(data, is_standby_leader=is_standby_leader), False
    except server.ServerError:
        wal, is_down = None, True
    had_backups = inventory.read(data, archive.store) is not None
    # Each digest is older than the survey, so that a change in between causes another check.
    sentinels = inventory.digest_of_sentinels(archive.store) if wal else ""
    contents = read_contents(archive, earlier)
    if wal and renewal.renew_histories(archive, contents, data / "pg_wal", wal.timeline):
        contents = read_contents(archive)
    if wal and contents.backups:
        _take_inventory(archive, data, contents, sentinels)
    elif not (wal or is_down):
        inventory.forget(data)
    return Soundness(survey(archive, contents), began, wal, is_down, had_backups)


def _take_inventory(archive: Archive, data: Path, contents: Contents, sentinels: str) -> None:
    names = [link.name for link in contents.links(contents.backups[-1])]
    # The survey reports a refusal.
    with suppress(Refused):
        chain = inventory.digests_of_backups(archive.store, names)
        inventory.write(data, Inventory(str(archive.store), sentinels, chain, contents.segment_size))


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


@dataclass(frozen=True)
class UnarchivedWal:
    """The leader's timeline, its ``current`` segment, and the complete segments that are ``waiting`` for upload."""

    timeline: Timeline
    current: Segment
    waiting: tuple[Segment, ...]


def unarchived_wal(data: Path, *, is_standby_leader: bool) -> UnarchivedWal | None:
    """Ask the local server. Returns None for a replica, and raises ServerError if the server does not answer.

    Call this before listing the archive. A segment that is uploaded in between then counts twice instead of never.
    """
    with server.connect(make_conninfo(**connection.local())) as session, server.refusal("cannot read the position"):
        identity = server.identify(session)
        if identity.in_recovery and not is_standby_leader:
            return None
        ((position,),) = session.execute(REPLAYED if identity.in_recovery else CURRENT_SEGMENT).fetchall()
    wal, size = WalDirectory(data, ""), identity.segment_size
    if identity.in_recovery:
        newest = wal.timeline(Segment.parse(wal.segments()[-1], size).timeline)
        current = newest.segment((parse_lsn(str(position)) - 1) // size, size)
    else:
        current = Segment.parse(str(position), size)
    waiting = tuple(Segment.parse(file, size) for file in (*wal.forgotten(), *wal.waiting()) if is_segment(file))
    return UnarchivedWal(wal.timeline(current.timeline), current, waiting)


def has_gap(contents: Contents, wal: UnarchivedWal) -> bool:
    """True if no backup would reach the primary's position even after it has uploaded all of its WAL.

    WAL is then missing, although archiving can succeed. ``pg_rewind`` and a new copy of the data skip WAL that this
    server never archives, and in a standby cluster no other member does either. Without this check, nothing written
    after a promotion could be restored until the next scheduled backup.
    """
    uploads = [(segment, datetime.now(UTC)) for segment in (*wal.waiting, wal.current)]
    complete = replace(contents, segments=SegmentIndex(chain(contents.segments.items(), uploads)))
    return not any(window.end_lsn >= wal.current.end for window in windows(complete, wal.timeline))


def first_missing(contents: Contents, wal: UnarchivedWal) -> Segment | None:
    """Return the first segment since the newest backup that is neither archived nor waiting."""
    newest, waiting = contents.backups[-1], set(wal.waiting)
    if not wal.timeline.includes(newest.timeline, newest.finish_lsn):
        return None
    numbers = range(newest.start_lsn // wal.current.size, wal.current.number)
    needed = (wal.timeline.segment(number, wal.current.size) for number in numbers)
    return next((one for one in needed if one not in contents.segments and one not in waiting), None)
