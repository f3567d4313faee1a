"""Chooses the first timeline of new data whose archive may contain unrelated WAL.

An archive's location depends on the cluster name and the major version. So it may contain WAL from a rolled-back
upgrade, or from a deleted cluster of the same name. A recovering server asks the archive for the next timeline. It
would follow the unrelated history and never start again.

Invariant: new data starts on a timeline far above all those in the archive. A recovering server counts upwards and
stops at the first missing timeline, so it never crosses the gap.
"""

from __future__ import annotations

import logging
import os
import re
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import MappingProxyType

from pgarchive.archive import Archive, open_archive
from pgarchive.archiver.disk import request_backup
from pgarchive.errors import ArchiveError
from pgarchive.location import locate
from pgarchive.names import BACKUP_DIRECTORY, Segment, history_file
from pgarchive.ownership.guard import is_own
from pgarchive.system import environment
from pgherd_instance.config import wal_environment
from pgherd_instance.config.archive_settings import FROM_ARCHIVE
from pgherd_instance.config.environment import parse, with_secret_files
from pgherd_instance.config.wal_environment import OWN
from pgherd_instance.postgres import connection
from pgherd_instance.postgres.data_directory import control
from pgherd_instance.postgres.private_settings import LOCKS, USUAL_LOCKS, parameters
from pgherd_instance.postgres.programs import InstanceLayout, run
from pgherd_instance.system import whole_files
from pgherd_instance.system.errors import InstanceError
from pgjobs.values import parse_lsn

logger = logging.getLogger(__name__)

GAP = 1 << 16
"""Number of failovers after which one history would reach the timelines of the next."""
TIMEOUT = 10.0
"""Seconds for an archive to answer."""
DAY = 24 * 3600


def unused(major: str, restored_from: Mapping[str, str] = MappingProxyType({})) -> int:
    """Return the first timeline for new data of this major version, or 0 if the archive is absent or empty.

    ``restored_from`` has the variables of the source archive. If the cluster owns that archive, the result is 0:
    PostgreSQL has already chosen an unused timeline there, and the history continues.

    If the archive is unreachable, the number is derived from the date. It exceeds all numbers chosen in other ways, and
    fits in the 31 bits that PostgreSQL displays.
    """
    variables = _variables(major)
    if not variables or not wal_environment.has_directory(variables):
        return 0
    try:
        archive = open_archive(variables)
        archive.wal.require_answer(TIMEOUT)
        if _location(variables) == _location(restored_from) and is_own(archive.store):
            return 0
        taken = newest(archive)
    except ArchiveError as error:
        logger.warning("cannot read the archive, so the new data starts on a timeline far above all others: %s", error)
        return after(int(time.time() / DAY) * GAP)
    return after(taken) if taken else 0


def newest(archive: Archive) -> int:
    """Return the highest timeline with WAL or a base backup, or 0 if the archive is empty. Raises Unavailable."""
    backups = archive.store.listing(BACKUP_DIRECTORY)
    found = max(map(_timeline_of, (*(stored.name for stored in backups.objects), *backups.directories)), default=0)
    last = ""
    # The names are sorted, so one request for each timeline is enough.
    while name := next(archive.wal.names(last), ""):
        found, last = max(found, _timeline_of(name)), f"{name[:8]}~"
    return found


def _timeline_of(name: str) -> int:
    """Return an object's timeline, or 0 if it is neither WAL nor a base backup."""
    match = re.match(r"(?:.*/base_)?([0-9A-F]{8})", name)
    return int(match[1], 16) if match else 0


def after(taken: int) -> int:
    """Return the first timeline of the next history after ``taken``."""
    return (taken // GAP + 1) * GAP + 1


def later(timeline: int, current: int) -> int:
    """Return ``timeline``, or the start of the next history if ``current`` has already reached it.

    ``pg_resetwal`` never lowers the timeline, so the history file would not match the data.
    """
    return timeline if timeline > current else after(current)


def begin(layout: InstanceLayout, data: Path, major: str, timeline: int, first: int = 0) -> None:
    """Move the stopped cluster ``data`` to a timeline without ancestors, starting no earlier than segment ``first``.

    A server must run on it once before a standby can use it: :func:`start_once` or ``pg_upgrade``.

    :raises InstanceError: ``pg_resetwal`` failed.
    """
    current = control(layout, data)
    size = int(current["Bytes per WAL segment"])
    number = max(first, parse_lsn(current["Latest checkpoint's REDO location"]) // size + 2)
    command = [layout.program(major, "pg_resetwal"), "-D", str(data), "-l", str(Segment(timeline, number, size))]
    reset = run(layout, command)
    if reset.returncode:
        raise InstanceError(f"pg_resetwal: {reset.stderr.strip()}")
    wal = data / "pg_wal"
    for file in wal.glob("*.history"):
        file.unlink()
    # Replicas request this file. Having no entries means that the timeline has no parent.
    _write_history(data, timeline, "# new data, whose archive had the WAL of others\n")


def _write_history(data: Path, timeline: int, text: str) -> None:
    wal = data / "pg_wal"
    whole_files.write_durably(wal / history_file(timeline), text)
    (wal / "archive_status" / f"{history_file(timeline)}.ready").touch()


def start_once(layout: InstanceLayout, data: Path, major: str) -> None:
    """Start the server once, without connections, as at the end of ``pg_upgrade``. Raises InstanceError."""
    # The default of PostgreSQL 19 is higher. Patroni would start with it, and then restart the server to lower it.
    own = {"config_file": "/dev/null", LOCKS: str(USUAL_LOCKS)}
    # It neither replays WAL nor opens a user's table, so it needs no library.
    options = [f"--{name}={value}" for name, value in parameters(data, layout.bin_dir(major), (), own).items()]
    started = run(layout, [layout.program(major, "postgres"), "--single", "-D", str(data), *options, "template1"])
    if started.returncode:
        raise InstanceError(f"the data does not start on its new timeline: {started.stderr.strip()}")


def separate(layout: InstanceLayout, data: Path, major: str, timeline: int) -> None:
    """Move a new, stopped cluster to this timeline, and request its first base backup. Raises InstanceError."""
    timeline = later(timeline, int(control(layout, data)["Latest checkpoint's TimeLineID"]))
    logger.warning("the archive may contain unrelated WAL; the new data starts on timeline %s", timeline)
    begin(layout, data, major, timeline)
    # The primary stays on this timeline until the next promotion, and Patroni cannot read an empty history. So name a
    # parent timeline that was never used.
    position = control(layout, data)["Latest checkpoint's REDO location"]
    _write_history(data, timeline, f"{timeline - 1}\t{position}\tthe archive had the WAL of others\n")
    start_once(layout, data, major)
    request_backup(layout.data, "the archive has no backup of the new data")


def resume(layout: InstanceLayout, data: Path, major: str, restored_from: Mapping[str, str]) -> None:
    """If the stopped cluster ``data`` was recovered from its own archive, let it continue that archive's history.

    The server that began the timeline did not archive. Without the history file, no restore would find the new WAL.
    """
    location = _location(_variables(major))
    if not location or location != _location(restored_from):
        return
    history = history_file(int(control(layout, data)["Latest checkpoint's TimeLineID"]))
    (data / "pg_wal/archive_status" / f"{history}.ready").touch()
    request_backup(layout.data, "the newest backup may be from after the recovery target")


def _location(variables: Mapping[str, str]) -> str:
    """Return the archive's location, or '' if the variables define no usable one."""
    try:
        return str(locate(variables)).rstrip("/")
    except ArchiveError:
        return ""


def main(arguments: Sequence[str]) -> int:
    """``DIRECTORY``: choose the timeline of data that ``initdb`` has just created. Return the exit status."""
    layout, major = InstanceLayout.configured(connection.patroni()), connection.major()
    if timeline := unused(major):
        separate(layout, Path(arguments[0]), major, timeline)
    return 0


def _variables(major: str) -> Mapping[str, str]:
    """Return the variables of the cluster's own archive for this major version; empty if it has none."""
    section = connection.patroni()["postgresql"].get(FROM_ARCHIVE)
    if section is None:
        return {}
    if major == connection.major():
        return dict(environment.read(Path(section["environment"])))
    return wal_environment.variables(parse(with_secret_files(os.environ)), OWN, major)
