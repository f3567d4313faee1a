"""The first timeline of new data, whose archive may have the WAL of other data.

An archive folder belongs to a name and a major version. So new data can find WAL there that is not theirs: of an
upgrade that was taken back, or of a deleted cluster with the same name. A server that recovers asks its archive for the
timeline after its own. It would follow the history of the other data, and never start again.

Invariant: new data begin on a timeline of which the archive has nothing, far from all that it has. The gap keeps a
server that recovers from reaching the next history, because it counts upwards and stops at the first missing timeline.
"""

from __future__ import annotations

import logging
import os
import re
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import MappingProxyType

from pgarchive import environment
from pgarchive.archive import Archive, open_archive
from pgarchive.archiver.disk import want_backup
from pgarchive.errors import ArchiveError
from pgarchive.location import locate
from pgarchive.names import BACKUP_FOLDER, Segment, history_file, parse_lsn
from pgherd_instance.config import wal_environment
from pgherd_instance.config.archive_settings import FROM_ARCHIVE
from pgherd_instance.config.environment import parse, with_secret_files
from pgherd_instance.config.wal_environment import OWN
from pgherd_instance.errors import InstanceError
from pgherd_instance.server import connection
from pgherd_instance.upgrade import journal
from pgherd_instance.upgrade.place import Place, control, run

logger = logging.getLogger(__name__)

APART = 1 << 16
"""Failovers that a history may see before its timelines reach those of the next one."""
PATIENCE = 10.0
"""Seconds for an archive to answer."""
DAY = 24 * 3600
ALONE = ("-c", "config_file=/dev/null", "-c", "shared_preload_libraries=", "-c", "wal_level=replica")


def unused(major: str, restored_from: Mapping[str, str] = MappingProxyType({})) -> int:
    """The timeline on which new data of this major version have to begin; 0 if any will do, because the cluster has no
    archive, or an empty one.

    ``restored_from``: variables of the archive that the data come from. If it is the cluster's own, PostgreSQL has
    looked there for an unused timeline at the end of the recovery, and the history goes on.

    If the archive does not answer, what it has is unknown. Then the number comes from the date. It is larger than all
    that begin otherwise, and fits into the 31 bits that PostgreSQL shows.
    """
    variables = _variables(major)
    if not variables or not wal_environment.has_folder(variables) or _place(variables) == _place(restored_from):
        return 0
    try:
        archive = open_archive(variables)
        archive.wal.require_answer(PATIENCE)
        taken = newest(archive)
    except ArchiveError as error:
        logger.warning("the new data begin on a timeline far from all others, because of the archive: %s", error)
        return after(int(time.time() / DAY) * APART)
    return after(taken) if taken else 0


def newest(archive: Archive) -> int:
    """The highest timeline of which the archive has WAL or a base backup; 0 if it is empty. Raises Unavailable."""
    backups = archive.store.folder(BACKUP_FOLDER)
    found = max(map(_timeline_of, (*(stored.name for stored in backups.objects), *backups.folders)), default=0)
    last = ""
    # The names are sorted, so one question for each timeline is enough.
    while name := next(archive.wal.names(last), ""):
        found, last = max(found, _timeline_of(name)), f"{name[:8]}~"
    return found


def _timeline_of(name: str) -> int:
    """0 for an object that is neither WAL nor a base backup."""
    match = re.match(r"(?:.*/base_)?([0-9A-F]{8})", name)
    return int(match[1], 16) if match else 0


def after(taken: int) -> int:
    """The first timeline of the history after that of the timeline ``taken``."""
    return (taken // APART + 1) * APART + 1


def later(timeline: int, present: int) -> int:
    """``timeline`` for data that are on the timeline ``present``, or the next history if they are as far already:
    ``pg_resetwal`` never lowers the number, and the history file would have another one than the data."""
    return timeline if timeline > present else after(present)


def begin(place: Place, data: Path, major: str, timeline: int, first: int = 0) -> None:
    """Let ``data`` at rest go on with this timeline, which has no ancestors. ``first``: number of its first segment, if
    it has to be a later one than the next.

    A standby cannot begin with them before a server has run on them once: :func:`start_once`, or ``pg_upgrade``.

    :raises InstanceError: ``pg_resetwal`` refuses it.
    """
    present = control(place, data)
    size = int(present["Bytes per WAL segment"])
    number = max(first, parse_lsn(present["Latest checkpoint's REDO location"]) // size + 2)
    command = [place.program(major, "pg_resetwal"), "-D", str(data), "-l", str(Segment(timeline, number, size))]
    reset = run(place, command)
    if reset.returncode:
        raise InstanceError(f"pg_resetwal: {reset.stderr.strip()}")
    wal = data / "pg_wal"
    for file in wal.glob("*.history"):
        file.unlink()
    # Replicas ask for it. One without lines says that no other timeline leads here.
    _write_history(data, timeline, "# new data, whose archive had the WAL of others\n")


def _write_history(data: Path, timeline: int, text: str) -> None:
    wal = data / "pg_wal"
    journal.durably(wal / history_file(timeline), text)
    (wal / "archive_status" / f"{history_file(timeline)}.ready").touch()


def start_once(place: Place, data: Path, major: str) -> None:
    """Start the server once, without connections, as at the end of ``pg_upgrade``. Raises InstanceError."""
    started = run(place, [place.program(major, "postgres"), "--single", "-D", str(data), *ALONE, "template1"])
    if started.returncode:
        raise InstanceError(f"the data do not start on their new timeline: {started.stderr.strip()}")


def separate(place: Place, data: Path, major: str, timeline: int) -> None:
    """The first data of a cluster, which are at rest, begin on this timeline. The archive may have base backups, but
    none of these data. Raises InstanceError."""
    timeline = later(timeline, int(control(place, data)["Latest checkpoint's TimeLineID"]))
    logger.warning("the archive may have WAL of other data; the new data begin on timeline %s", timeline)
    begin(place, data, major, timeline)
    # The primary stays on this timeline until the next promotion, and Patroni cannot read a history without a line. No
    # data have the timeline that this one names.
    position = control(place, data)["Latest checkpoint's REDO location"]
    _write_history(data, timeline, f"{timeline - 1}\t{position}\tthe archive had the WAL of others\n")
    start_once(place, data, major)
    want_backup(place.data, "the archive has none of the new data")


def _place(variables: Mapping[str, str]) -> str:
    """'' if the variables name no archive that can be used."""
    try:
        return str(locate(variables)).rstrip("/")
    except ArchiveError:
        return ""


def main(arguments: Sequence[str]) -> int:
    """``FOLDER``: data that ``initdb`` has just made. Returns the exit status of the program."""
    place, major = Place.configured(connection.patroni()), connection.major()
    if timeline := unused(major):
        separate(place, Path(arguments[0]), major, timeline)
    return 0


def _variables(major: str) -> Mapping[str, str]:
    """Those of the cluster's own archive for this major version; empty if it has none."""
    section = connection.patroni()["postgresql"].get(FROM_ARCHIVE)
    if section is None:
        return {}
    if major == connection.major():
        return dict(environment.read(Path(section["environment"])))
    return wal_environment.variables(parse(with_secret_files(os.environ)), OWN, major)
