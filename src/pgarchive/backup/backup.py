"""Taking a base backup: incremental if possible, otherwise full, followed by a wait for its WAL.

Each increment makes a restore slower and more fragile, so chains are limited in length and age.
"""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import count
from pathlib import Path

from pgarchive import server, tails
from pgarchive.archive import Archive, backups
from pgarchive.archiver.standby import recall_wal
from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.backup import full, incremental, restart_point
from pgarchive.contents import Contents, Tail, increment_defect
from pgarchive.errors import ArchiveError, ConfigurationError, Missing, Refused
from pgarchive.names import BACKUP_DIRECTORY, BackupName, Segment, Timeline
from pgarchive.sentinel import Backup
from pgarchive.server import Identity, ServerError
from pgarchive.store import CHUNK
from pgarchive.survey import survey_backups
from pgarchive.system.numbers import number
from pgarchive.system.stall import StallLimit
from pgarchive.wal import WalArchive
from pgarchive.wal_records import PAGE

logger = logging.getLogger(__name__)

INCREMENTS_SINCE = 17
"""First PostgreSQL major version with incremental backups."""
SHORTEST_PAUSE, LONGEST_PAUSE = 0.05, 1.0
"""Seconds between checks for WAL. It usually arrives at once; backing off saves billed requests."""


@dataclass(frozen=True)
class Policy:
    """A full backup gets at most ``increments`` increments (0 disables them), until it is ``age`` old.

    ``wait`` limits each wait for WAL, in seconds without progress. A backup of a replica uses the conninfo
    ``primary`` to request a starting checkpoint and a final WAL switch. ``replication`` lists conninfo strings to try
    for a replication connection; the default is the backup's own.
    """

    increments: int = 6
    age: timedelta = timedelta(days=7)
    wait: float = 600
    primary: str = ""
    replication: tuple[str, ...] = ()
    copy: full.Options = field(default_factory=full.Options)


def policy_of(variables: Mapping[str, str]) -> Policy:
    """Read the policy from the WAL-G variables. Increments are on by default. Raises ConfigurationError."""
    copy, variable = full.Options(), "WALG_SENTINEL_USER_DATA"
    try:
        user_data = json.loads(variables.get(variable) or "null")
    except ValueError:
        raise ConfigurationError(variable, "is not valid JSON", "put a string in double quotes") from None
    return Policy(
        increments=number(variables, "WALG_DELTA_MAX_STEPS"),
        copy=full.Options(
            threads=max(1, number(variables, "WALG_UPLOAD_CONCURRENCY", copy.threads)),
            part_size=number(variables, "WALG_TAR_SIZE_THRESHOLD"),
            user_data=user_data,
        ),
    )


class NotArchived(ArchiveError):
    """The backup is stored, but not the WAL that it needs."""


def back_up(archive: Archive, data: Path, conninfo: str, policy: Policy) -> Backup:
    """Take a backup and return once it can be restored.

    :raises NotArchived: the WAL did not arrive in time; the backup is there, and can be restored once it does.
    :raises ServerError: the server refuses.
    :raises AlreadyStored: the server would start at the same place as in an earlier backup.
    :raises Unavailable: the upload failed.
    """
    with server.connect(conninfo) as connection:
        identity = server.identify(connection)
        summarizes = server.summarizes_wal(connection)
        timeline = server.timeline(connection)
    stored = backups(archive)
    parent = parent_of(stored, identity, timeline, policy, datetime.now(UTC))
    if identity.in_recovery and policy.primary:
        _renew_restart_point(archive, conninfo, identity, policy, stored)
    if isinstance(parent, str):
        made: Backup | str = parent
    elif defect := increment_defect(identity.version):
        made = defect
    elif not summarizes:
        made = "summarize_wal is off"
    else:
        made = obstacle_to_increment(archive, stored, parent) or _increment(
            archive, data, conninfo, identity, parent, policy
        )
    if isinstance(made, Backup):
        backup = made
    else:
        logger.info("full backup: %s", made)
        was_due = isinstance(parent, Backup)
        options = replace(policy.copy, no_increment=made if was_due else "")
        backup = full.back_up(archive, data, conninfo, options)
    if backup.corrupt_pages:
        logger.error("%s has corrupt pages: %s", backup.name, ", ".join(backup.corrupt_pages))
    logger.info("%s: %d bytes, %d in the archive", backup.name, backup.uncompressed_size, backup.compressed_size)
    if identity.in_recovery:
        _supply_wal(archive, data, conninfo, policy.primary, backup, identity.segment_size)
    archiver = (policy.primary or conninfo) if identity.in_recovery else conninfo
    await_wal(archive, backup, identity.segment_size, policy.wait, archiver)
    return backup


def _supply_wal(archive: Archive, data: Path, conninfo: str, leader: str, backup: Backup, segment_size: int) -> None:
    """Get the WAL of a standby's backup on its way. The backup is stored, even if a server has stopped since."""
    first = Segment.parse(BackupName.parse(backup.name).start, segment_size)
    received, lacks_primary = 0, False
    with suppress(ServerError), server.connect(conninfo) as connection:
        received = server.received(connection)
    try:
        lacks_primary = bool(leader) and not server.switch_wal(leader)
        if lacks_primary and received:
            _send_tail(archive.wal, data, backup, received, segment_size)
            # A tail counts only after a complete segment.
            first = first.plus(-1) if received < first.end else first
    except ServerError as error:
        # The primary may have changed. The last WAL file will follow.
        logger.warning("%s", error)
    # This covers an increment, and a segment that was being dropped when a full backup began.
    directory = WalDirectory(data, "")
    recall_wal(archive.wal, directory, first, received or backup.finish_lsn - 1)
    if lacks_primary:
        directory.urge()


def _renew_restart_point(
    archive: Archive, conninfo: str, identity: Identity, policy: Policy, stored: tuple[Backup, ...]
) -> None:
    used = [one.finish_lsn for one in stored if one.system_identifier == identity.system_identifier][-1:]
    # A backup that was killed keeps its name reserved.
    names = {path.rpartition("/")[2] for path in archive.store.listing(BACKUP_DIRECTORY).directories}
    for unfinished in names - {one.name for one in stored}:
        with suppress(ValueError):
            used.append(Segment.parse(BackupName.parse(unfinished).start, identity.segment_size).start)
    if not used:
        return
    try:
        restart_point.renew(conninfo, policy.primary, max(used), identity.segment_size, policy.wait)
    except ServerError as error:
        # The replica may have a later checkpoint anyway. If not, the backup fails with that reason.
        logger.warning("%s", error)


def _increment(
    archive: Archive, data: Path, conninfo: str, identity: Identity, parent: Backup, policy: Policy
) -> Backup | str:
    """Take an incremental backup, or return the reason why that is impossible."""
    try:
        return incremental.back_up(archive, data, policy.replication or (conninfo,), identity, parent, policy.copy)
    except (ServerError, Missing) as error:
        # Missing: WAL-G stores no manifest, so nothing can be based on its backups.
        return str(error)


def parent_of(
    stored: tuple[Backup, ...], identity: Identity, timeline: Timeline, policy: Policy, now: datetime
) -> Backup | str:
    """The backup that an increment can be based on, or why there is none. Pure."""
    if identity.version // 10000 < INCREMENTS_SINCE:
        return f"PostgreSQL {identity.version // 10000} does not support incremental backups"
    if policy.increments < 1:
        return "increments are switched off"
    ours = [backup for backup in stored if backup.system_identifier == identity.system_identifier]
    if not ours:
        return "the archive has no backup of this cluster"
    newest = ours[-1]
    if newest.major != identity.version // 10000 or not timeline.includes(newest.timeline, newest.finish_lsn):
        return f"{newest.name} is from another major version or timeline"
    chain = Contents(stored).chain(newest)
    if chain is None:
        return f"a backup that {newest.name} is based on is gone"
    if len(chain) > policy.increments or now - chain[0].started > policy.age:
        return f"{chain[0].name} has {len(chain) - 1} increments and dates from {chain[0].started:%Y-%m-%d}"
    return newest


def obstacle_to_increment(archive: Archive, stored: tuple[Backup, ...], parent: Backup) -> str:
    """Return why the parent's chain is too unsound for an increment, or ''. Raises Unavailable."""
    chain = survey_backups(archive, Contents(Contents(stored).chain(parent) or (parent,)))
    key = f"{parent.name} was encrypted otherwise, or not at all" if chain.earlier_key else ""
    defect = increment_defect(min(link.server_version for link in chain.backups))
    age = f"the chain of {parent.name} began before the update: {defect}" if defect else ""
    return chain.flaw_of(parent) or chain.corruption_of(parent) or key or age


def await_wal(archive: Archive, backup: Backup, segment_size: int, seconds: float, archiver: str = "") -> None:
    """Wait until the backup's WAL is archived. Raises Damaged, and NotArchived if no file arrives for ``seconds``.

    Earlier files count too if ``archiver`` is the conninfo of the server that sends them.
    """
    pause = SHORTEST_PAUSE
    timeline = Timeline(BackupName.parse(backup.name).timeline)
    for segment in timeline.segments(backup.start_lsn, backup.finish_lsn, segment_size):
        limit = StallLimit(seconds, partial(_archived_before, segment, archiver))
        while not any(archive.wal.has(str(copy)) for copy in _copies(archive, backup, segment)):
            if backup.finish_lsn < segment.end and _is_tail_stored(archive.wal, backup, segment):
                return
            if limit.is_reached():
                raise NotArchived(
                    f"{backup.name} is stored, but cannot be restored before the WAL file {segment} is archived,"
                    " which did not happen in time; check archive_command"
                )
            time.sleep(pause)
            pause = min(2 * pause, LONGEST_PAUSE)


def _archived_before(segment: Segment, archiver: str) -> str | None:
    """Return the server's progress with the WAL up to the awaited file. Archiving later files is no progress."""
    with suppress(ServerError):
        return min(server.last_archived(archiver), str(segment)) if archiver else None
    return None


def _copies(archive: Archive, backup: Backup, segment: Segment) -> Iterator[Segment]:
    """Yield a segment of the backup, then the files that replace it on later timelines.

    If a promotion follows a replica's backup at once, the last segment is completed only on the new timeline. Like
    PostgreSQL, this stops at the first timeline without a history file.
    """
    yield segment
    for candidate in count(segment.timeline + 1):
        later = archive.wal.timeline(candidate)
        if later is None:
            return
        if later.includes(segment.timeline, backup.finish_lsn):
            yield later.segment(segment.number, segment.size)


def _send_tail(archive: WalArchive, data: Path, backup: Backup, received: int, segment_size: int) -> None:
    """Store the backup's last segment up to the position ``received``, unless it is complete. Raises Unavailable.

    A standby cluster needs this. Only its source can complete a segment, and a quiet one may not do so for days.
    """
    segment = Segment.at(backup.finish_lsn - 1, backup.timeline, segment_size)
    # Without a stream, the position is one byte before the end of a record, which is even.
    length = received + received % 2 - segment.start
    if length >= segment.size:
        return
    covers = int(backup.finished.timestamp() * 1000) + 1
    piece = tails.Piece(str(segment), covers, covers, 0, length + -length % PAGE)
    # If a bucket's policy denies tails, the backup waits for the complete segment.
    with suppress(Refused):
        archive.push_tail(piece, _pages(data / "pg_wal" / str(segment), length))


def _pages(file: Path, length: int) -> Iterator[bytes]:
    """Fill the last page with zeros. A standby's file has the bytes of an earlier use there."""
    with file.open("rb") as stream:
        for at in range(0, length, CHUNK):
            yield stream.read(min(CHUNK, length - at))
    yield bytes(-length % PAGE)


def _is_tail_stored(archive: WalArchive, backup: Backup, segment: Segment) -> bool:
    """True if the segment's tail has the end of the backup, and follows an archived segment. Raises Unavailable."""
    pieces = tails.joined(tails.of_segment(archive.store, str(segment))).get(str(segment))
    if not pieces or not Tail(pieces[-1].end, pieces[-1].covers).completes(backup, segment):
        return False
    timeline = archive.timeline(segment.timeline) or Timeline(segment.timeline)
    return archive.has(str(timeline.segment(segment.number - 1, segment.size)))
