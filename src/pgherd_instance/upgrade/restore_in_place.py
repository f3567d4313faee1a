"""Data of an earlier moment take the place of the present ones, in the same cluster.

They are made beside the living server, out of its archive, and clients go on working meanwhile. Then they go the way of
upgraded data (:mod:`switch`), because they get what those have: a system identifier of their own. So the store decides
between them and the former ones, no replica with the former data can take over, and the way back is one write.

Their WAL begins a timeline that no other leads to (:mod:`timelines`), further on than the former server ever wrote. In
the archive it overwrites nothing, and every moment before and after stays within reach.
"""

from __future__ import annotations

import logging
import os
import shutil
import struct
import time
from datetime import datetime
from pathlib import Path

from google_crc32c import value as crc32c

from pgarchive import environment, moments, recovery, restore
from pgarchive.archive import Archive, look, open_archive
from pgarchive.choose import Choice, Impossible, Target
from pgarchive.errors import ArchiveError
from pgarchive.names import parse_lsn
from pgherd_instance.config.archive_settings import FROM_ARCHIVE
from pgherd_instance.data import disk_space, tablespaces
from pgherd_instance.data.clone import RESTORE_COMMAND
from pgherd_instance.data.replay import replay, reporting_progress
from pgherd_instance.errors import InstanceError
from pgherd_instance.server import connection
from pgherd_instance.upgrade import timelines
from pgherd_instance.upgrade.journal import Journal
from pgherd_instance.upgrade.place import CONTROL, Place, control, remove, require_none_kept

logger = logging.getLogger(__name__)

SPARE = 1.2
"""Room that the data need beside the present ones, as a share of their size: recovery writes WAL, too."""
SMALLEST, LARGEST = 200, 600
"""Bytes between which the checksum of a control file stands, in every version."""


def check(place: Place, moment: str) -> str:
    """What would be restored, in a sentence. Raises InstanceError with what is in the way."""
    _, _, (choice, _) = _find(place, moment)
    return f"{choice.chain[-1].name} and the WAL after it lead there, and the volume has room for both"


def make(place: Place, moment: str) -> int:
    """``place.new`` becomes the data of that moment, at rest; the timeline on which they may go on.

    Raises InstanceError, and then nothing has changed.
    """
    variables, archive, (choice, limit) = _find(place, moment)
    remove(place.new)
    try:
        restore.restore(archive, choice.chain, place.new, restore.Options())
    except ArchiveError as error:
        raise InstanceError(f"the backup cannot be restored: {error}") from None
    settings = recovery.settings(choice, limit, RESTORE_COMMAND)
    with reporting_progress(place.new, choice):
        replay(place.new, connection.programs(), settings, {**os.environ, **variables})
    dynamic = place.data / "patroni.dynamic.json"
    if dynamic.exists():
        shutil.copy2(dynamic, place.new)
    _identify_anew(place.new)
    present = int(control(place, place.data)["Latest checkpoint's TimeLineID"])
    return timelines.after(max(present, timelines.newest(archive)))


def begin_timeline(place: Place, entry: Journal) -> str:
    """Why the new data cannot be used; empty when they can. The former server has stopped."""
    present = control(place, place.data)
    first = parse_lsn(present["Latest checkpoint's REDO location"]) // int(present["Bytes per WAL segment"]) + 2
    try:
        timelines.begin(place, place.new, entry.target, entry.timeline, first)
        timelines.start_once(place, place.new, entry.target)
    except InstanceError as error:
        return str(error)
    return ""


def _find(place: Place, moment: str) -> tuple[dict[str, str], Archive, tuple[Choice, Target]]:
    """(the archive's variables, the archive, what to restore from it)."""
    section = connection.patroni()["postgresql"].get(FROM_ARCHIVE)
    if section is None:
        raise InstanceError("this cluster has no archive")
    require_none_kept(place)
    try:
        variables = dict(environment.read(Path(section["environment"])))
        archive = open_archive(variables)
        answer = moments.find(archive, look(archive), Target(time=datetime.fromisoformat(moment)))
    except ArchiveError as error:
        raise InstanceError(str(error)) from None
    if isinstance(answer, Impossible):
        nearest = f"; the nearest possible target is {answer.nearest}" if answer.nearest else ""
        raise InstanceError(f"{answer.reason}{nearest}")
    newest = answer[0].chain[-1]
    if newest.tablespaces or tablespaces.are_there(place.data):
        raise InstanceError("both would need the same folders of the tablespaces. Cure: restore into a new cluster")
    size = int(max(newest.catalog_size or newest.uncompressed_size, 1) * SPARE)
    volume = disk_space.measure(place.data.parent)
    if not volume.takes(size):
        raise InstanceError(
            f"{volume.free >> 20} MiB are free on the volume, and {size + int(2 * volume.reserve) >> 20} are needed "
            "beside the present data. "
            "Cure: a larger spec.volume.size, or restore into a new cluster"
        )
    return variables, archive, answer


def _identify_anew(data: Path) -> None:
    """Give data at rest another system identifier, as ``pg_createsubscriber`` does it. ``pg_resetwal`` has to follow,
    because their WAL names the former one."""
    file = data / CONTROL
    content = bytearray(file.read_bytes())
    end = next((end for end in range(SMALLEST, LARGEST, 4) if _checksum(content, end) == content[end : end + 4]), None)
    if end is None:
        raise InstanceError(f"{file} has no checksum that fits")
    seconds, nanoseconds = divmod(time.time_ns(), 10**9)
    # As initdb makes it.
    content[:8] = struct.pack("=Q", seconds << 32 | (nanoseconds // 1000) << 12 | os.getpid() & 0xFFF)
    content[end : end + 4] = _checksum(content, end)
    with file.open("r+b") as stream:
        stream.write(content)
        stream.flush()
        os.fsync(stream.fileno())


def _checksum(content: bytearray, end: int) -> bytes:
    return struct.pack("=I", crc32c(bytes(content[:end])))
