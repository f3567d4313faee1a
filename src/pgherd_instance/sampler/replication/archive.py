"""``archive-offer``: prints what the archive that a standby leader follows has to offer.

It is a program of its own, because the client of an object store would triple the sampler's memory.
"""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Sequence
from pathlib import Path

import msgspec

from pgarchive import replay_path, switches
from pgarchive.archive import Archive, open_archive
from pgarchive.errors import ArchiveError
from pgarchive.names import Segment, Timeline, is_segment
from pgarchive.ownership import heartbeat
from pgarchive.system import environment
from pgherd_instance.sampler.replication.reading import Obstacle, Offer
from pgjobs.replication import Cause
from pgjobs.values import format_time

PATIENCE = 3.0
"""Seconds for which a request is repeated."""


def main(arguments: Sequence[str]) -> int:
    """The arguments are the directory with the archive's variables, and those of :func:`offer`."""
    variables, identifier, *numbers = arguments
    try:
        answer = offer(open_archive(environment.enter(Path(variables)), PATIENCE), identifier, *map(int, numbers))
    except (ArchiveError, OSError, ValueError) as error:
        answer = Obstacle(Cause.ARCHIVE_UNREADABLE, str(error))
    sys.stdout.buffer.write(msgspec.json.encode(answer))
    return 0


def offer(archive: Archive, identifier: str, timeline: int, position: int, size: int) -> Offer | Obstacle:
    """Compare the archive with data that has reached ``position``, in segments of ``size``. Raises ArchiveError."""
    recorded = switches.read(archive.stores).switches
    if recorded and recorded[-1].target.identifier != identifier:
        return Obstacle(Cause.OTHER_DATA, f"the archive records the change at {format_time(recorded[-1].time)}")
    followed = replay_path.latest_timeline(archive.wal, Timeline(timeline))
    if not followed.includes(timeline, position):
        return Obstacle(Cause.DIVERGED, f"timeline {followed.number} does not continue this data")
    last = Segment.at(position - 1, timeline, size)
    stored = {Segment.parse(name, size) for name in archive.wal.names(str(last)[:-1]) if is_segment(name)}
    if not recorded and any(segment.timeline > followed.number for segment in stored):
        return Obstacle(Cause.OTHER_DATA, f"the archive continues on the unrelated timeline {max(stored).timeline}")
    newest = max((segment for segment in stored if segment == followed.segment(segment.number, size)), default=None)
    if newest is None:
        return Obstacle(Cause.WAL_MISSING, f"{archive.store} has neither {last} nor later WAL")
    if newest.number > last.number:
        needed = followed.segment(last.number + 1, size)
        if needed not in stored:
            return Obstacle(Cause.WAL_MISSING, f"{archive.store} has later WAL, but not {needed}")
        deque(archive.wal.read(str(needed)), maxlen=0)  # raises for a wrong key or a damaged file
    beat = heartbeat.read(archive.stores[-1])
    # The last record of a segment may end in the next one, so the replay only has to enter the newest segment.
    return Offer(newest.start + 1, heartbeat=f"{beat.stored} {beat.sequence}" if beat else "")
