"""Restores the archive next to the current data, and supplies the steps of the switch to it."""

from __future__ import annotations

import os
import struct
import time
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path

from google_crc32c import value as crc32c
from psycopg.conninfo import make_conninfo

from pgarchive import data_size
from pgarchive.archive import open_archive
from pgarchive.archiver.disk import request_backup
from pgarchive.catalog import Found, directories_of, read_catalog
from pgarchive.choose import Impossible, Target
from pgarchive.errors import ArchiveError, Unavailable
from pgarchive.history import Generation
from pgarchive.holds import Hold
from pgarchive.locate import Refusal, locate
from pgarchive.ownership.guard import require_owner
from pgarchive.system import environment
from pgarchive.system.progress import duration
from pgherd_instance.config.archive_settings import FROM_ARCHIVE
from pgherd_instance.generations import history, previous, timelines
from pgherd_instance.generations.journal import Journal
from pgherd_instance.generations.switch import Steps
from pgherd_instance.jobs.copy import restored_data, space
from pgherd_instance.postgres import archive_copy, connection, older_server, passwords, recovery_report
from pgherd_instance.postgres.data_directory import CONTROL, control, delete_scratch
from pgherd_instance.postgres.headroom import Headroom, NoHeadroom
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.postgres.replay import beside_original, replay
from pgherd_instance.postgres.replay_check import ShortReplay
from pgherd_instance.system import cached_configuration, disk_space, tablespaces
from pgherd_instance.system.errors import InstanceError
from pgjobs.values import parse_lsn

SPACE_FACTOR = 1.2
"""Disk space that a restore needs, relative to the size of the data. Recovery also writes WAL."""
STARTS = 5.0
"""Seconds to start and stop the servers of a restore."""
SMALLEST, LARGEST = 200, 600
"""Range of offsets that contains the control file's checksum in every version."""
NO_TABLESPACES = "an in-place restore does not support tablespaces. To fix: restore into a new cluster"


@dataclass(frozen=True)
class Checked:
    """A restore that has passed its checks. ``must_grow`` is True if the copy fits only on a larger volume."""

    target: Target
    found: Found
    must_grow: bool
    description: str


def check(layout: InstanceLayout, target_time: str, backup: str = "", max_volume: int = 0) -> Checked:
    """Search the archive. Raises InstanceError if the restore is impossible."""
    target = Target(time=None if target_time == "latest" else datetime.fromisoformat(target_time), backup=backup)
    found = _find(layout, target)
    must_grow = _must_grow(layout, found, max_volume)
    try:
        step_back = archive_copy.check_server(connection.programs(), found)
    except ArchiveError as error:
        raise InstanceError(str(error)) from None
    volume = "grows first" if must_grow else "has enough space"
    reaches = f"{found.choice.chain[-1].name} and the WAL after it reach that time, and the volume {volume}"
    takes = f"restoring the copy takes about {duration(found.choice.seconds + STARTS)}"
    return Checked(target, found, must_grow, "; ".join(filter(None, (reaches, step_back, takes))))


def restore_data(layout: InstanceLayout, checked: Checked) -> int:
    """Restore into ``layout.new``, shut it down cleanly, and return the timeline on which it can continue.

    Raises InstanceError, in which case the current data is unchanged. The copy stays after an outage of the store,
    and after a replay that has ended early.
    """
    found = checked.found
    if not layout.has_unfinished_restore():
        delete_scratch(layout.new)
    try:
        with archive_copy.holding(found) as hold:
            if checked.must_grow:
                size = _bytes_to_write(layout, found)
                space.await_space_beside(layout, size)
                Headroom(layout.root).require_disk(size)
            _restore(layout, checked.target, found, hold)
    except Unavailable as error:
        fix = "To fix: repeat the command within an hour, and it continues where it stopped"
        raise InstanceError(f"the archive is unavailable: {error}. {fix}") from None
    except ShortReplay as error:
        request_backup(layout.data, "a restore could not replay the archived WAL")
        earlier = "restore that time, or " if error.refusal.nearest else ""
        raise InstanceError(error.with_fix(f"To fix: {earlier}take a backup to make later times restorable")) from None
    except tablespaces.SharedTablespace as error:
        raise InstanceError(f"{error}, and {NO_TABLESPACES}") from None
    except NoHeadroom as error:
        raise InstanceError(f"the restore was stopped to protect the running database: {error}") from None
    except ArchiveError as error:
        raise InstanceError(f"the backup cannot be restored: {error}") from None
    # The slots of subscriptions are past the restored rows, and the previous data needs them for a rollback.
    restored_data.prepare_stopped(layout, layout.new, replaces_source=True)
    cached_configuration.copy(layout.data, layout.new)
    _assign_identifier(layout.new)
    current = int(control(layout, layout.data)["Latest checkpoint's TimeLineID"])
    return timelines.after(max(current, timelines.newest(found.directory.archive)))


def _restore(layout: InstanceLayout, target: Target, found: Found, hold: Hold) -> None:
    headroom, variables = Headroom(layout.root), found.directory.variables
    try:
        options = replace(headroom.restore_options(variables), records_damage=True)
        found = archive_copy.restore_files(layout, layout.new, target, found, options, hold=hold)
        with (
            archive_copy.replaying(found, layout.new) as (recovery, replay_check),
            headroom.watching(layout.new),
            beside_original(layout.new) as log,
        ):
            settings = {**headroom.server_settings(), **recovery}
            replay(layout.new, connection.programs(), settings, {**os.environ, **variables}, log, replay_check)
        older_server.check_data(connection.programs(), layout.new)
        recovery_report.write(layout.new, f"restored in place: {replay_check.report()}")
    except Exception as error:
        if not isinstance(error, Unavailable | ShortReplay):
            delete_scratch(layout.new)
        raise


def complete(layout: InstanceLayout, entry: Journal) -> None:
    """Start the new timeline after the old server has stopped. Raises InstanceError."""
    current = control(layout, layout.data)
    first = parse_lsn(current["Latest checkpoint's REDO location"]) // int(current["Bytes per WAL segment"]) + 2
    timelines.begin(layout, layout.new, entry.target, entry.timeline, first)
    timelines.start_once(layout, layout.new, entry.target)


STEPS = Steps(
    complete,
    before_swap=lambda layout, entry: layout.previous(entry.identifiers[0]),
    abort=lambda layout, _: delete_scratch(layout.new),
)


def finish(entry: Journal) -> str:
    """Set the pods' passwords in the restored server, which may have older ones. Return the final message."""
    passwords.keep(make_conninfo(**connection.local()), connection.roles())
    return f"restored to {entry.target_time}"


def _find(layout: InstanceLayout, target: Target) -> Found:
    """Return the backups and the recovery target. Raises InstanceError if this cluster cannot be restored to them."""
    section = connection.patroni()["postgresql"].get(FROM_ARCHIVE)
    if section is None:
        raise InstanceError("this cluster has no archive")
    previous.require_none(layout)
    try:
        variables = dict(environment.read(Path(section["environment"])))
        require_owner(open_archive(variables).store)
        catalog = read_catalog(directories_of(variables), history.read(layout.data))
        _require_current_version(locate(catalog.history, target.time))
        found = catalog.within(variables).find(target)
    except ArchiveError as error:
        raise InstanceError(str(error)) from None
    if isinstance(found, Impossible):
        raise InstanceError(str(found))
    newest = found.choice.chain[-1]
    if newest.tablespaces or tablespaces.exist(layout.data):
        raise InstanceError(NO_TABLESPACES)
    Headroom(layout.root).server_settings()
    return found


def _bytes_to_write(layout: InstanceLayout, found: Found) -> int:
    """Return the bytes that the restore has yet to write."""
    volume = disk_space.measure(layout.root)
    restored = disk_space.used_by(layout.new) if layout.has_unfinished_restore() else 0
    size = data_size.of_chain(found.choice.chain).likely(volume.size - volume.free - restored)
    return max(0, int(size * SPACE_FACTOR) - restored)


def _must_grow(layout: InstanceLayout, found: Found, max_volume: int) -> bool:
    """True if the copy fits only on a larger volume. Raises NoHeadroom if that exceeds ``max_volume`` bytes."""
    size = _bytes_to_write(layout, found)
    claim = space.claim_for(layout, size)
    if claim * space.GIBIBYTE <= max_volume:
        return not disk_space.measure(layout.root).has_space_for(size)
    Headroom(layout.root).require_disk(size, f"set spec.volume.maxSize to at least {claim}Gi" if max_volume else "")
    return False


def _require_current_version(located: Generation | Refusal) -> None:
    current = int(connection.major())
    if isinstance(located, Generation) and located.major not in (0, current):
        since = "was rolled back" if located.major > current else "was upgraded"
        problem = f"at that time, the cluster ran PostgreSQL {located.major}, which {since}"
        raise InstanceError(f"{problem}. To fix: restore into a new cluster")


def _assign_identifier(data: Path) -> None:
    """Give a stopped cluster a new system identifier, as ``pg_createsubscriber`` does.

    Run ``pg_resetwal`` afterwards, because the WAL still has the old identifier.
    """
    file = data / CONTROL
    content = bytearray(file.read_bytes())
    end = next((end for end in range(SMALLEST, LARGEST, 4) if _checksum(content, end) == content[end : end + 4]), None)
    if end is None:
        raise InstanceError(f"{file} has no valid checksum")
    seconds, nanoseconds = divmod(time.time_ns(), 10**9)
    # The same formula as in initdb.
    content[:8] = struct.pack("=Q", seconds << 32 | (nanoseconds // 1000) << 12 | os.getpid() & 0xFFF)
    content[end : end + 4] = _checksum(content, end)
    with file.open("r+b") as stream:
        stream.write(content)
        stream.flush()
        os.fsync(stream.fileno())


def _checksum(content: bytearray, end: int) -> bytes:
    return struct.pack("=I", crc32c(bytes(content[:end])))
