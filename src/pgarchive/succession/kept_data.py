"""Recognizes the archive that a cluster continues after it was created again on its kept volumes.

Invariant: the archive's WAL decides. A stale volume has the same system identifier, but lacks the last commits.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from pgarchive.archiver.promotion import left_behind
from pgarchive.catalog import directories_of, read_catalog
from pgarchive.names import Timeline


def continues(variables: Mapping[str, str], data: Path, identifier: str, timeline: Timeline) -> bool:
    """True if the data, now on this timeline, was promoted with all commits of the archive.

    Raises ArchiveError, OSError.
    """
    catalog = read_catalog(directories_of(variables))
    catalog.require_readable()
    switches = catalog.history.switches
    if not switches or switches[-1].target.identifier != identifier:
        return False
    for directory in catalog.holding(switches[-1].target):
        if following := _successor(directory.contents.newest_timeline, timeline):
            return not left_behind(directory.archive.wal, data, following.number)
    return False


def _successor(ancestor: Timeline, timeline: Timeline | None) -> Timeline | None:
    """Return the timeline that follows ``ancestor`` in this one's history."""
    while timeline is not None and timeline.parent != ancestor:
        timeline = timeline.parent
    return timeline
