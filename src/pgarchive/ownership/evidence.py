"""Decides what a cluster is to an archive whose record does not name it.

Content alone cannot decide. A copy has its source's system identifier and a new timeline, just like the source after a
failover. So the data's origin (``notes``) must agree with the content.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from enum import Enum, auto
from itertools import islice
from pathlib import Path

from pgarchive.codec.codec import Codec, codec_of, split_name
from pgarchive.control_file import stored_identifier
from pgarchive.errors import Damaged, Missing
from pgarchive.names import BACKUP_DIRECTORY, WAL_DIRECTORY, is_segment
from pgarchive.ownership import notes
from pgarchive.ownership.record import Cluster, with_version, without_version
from pgarchive.store import SHORT_PATIENCE, Store, open_store
from pgarchive.stored_backups import read_sentinels
from pgarchive.wal_records import system_identifier

ABANDONED_AFTER = timedelta(hours=26)
"""An idle cluster may write no WAL, but it takes a base backup every day."""
FILES_TO_SEGMENT = 8
"""Number of a timeline's first files among which a complete segment is expected."""


class Standing(Enum):
    """What a cluster is to an archive whose record does not name it."""

    FIRST = auto()
    """No other cluster uses the archive."""
    WRITER = auto()
    """It wrote there before archives had records, or before the record expired."""
    NEWCOMER = auto()
    UNDECIDED = auto()
    """The pod has no data to compare, as that of a backup proof."""


def standing(cluster: Cluster, data: Path, variables: Mapping[str, str], root: Store) -> Standing:
    """Compare the data directory with the archives of all versions below ``root``. Raises Unavailable."""
    try:
        identifier = stored_identifier(data)
    except FileNotFoundError:
        return Standing.UNDECIDED
    codec = codec_of(variables)
    used = [store for store in _stores(variables, root) if _has_content(store)]
    if not used:
        return Standing.FIRST
    if notes.read_tenure(data, cluster, str(root)).admitted_by:
        return Standing.WRITER
    if notes.predates_records(data, cluster, str(root)) and any(
        _has_wal_of(store, codec, identifier) for store in used
    ):
        return Standing.WRITER
    # Spilo's default path names both parts, so its content is from before this cluster was recreated.
    is_named = str(root).endswith(f"/spilo/{cluster.namespace}-{cluster.name}/wal")
    has_uid = bool(cluster.uid) and str(root).endswith(f"{cluster.name}/{cluster.uid}/wal")
    return Standing.FIRST if is_named or has_uid or _is_abandoned_by(cluster, used) else Standing.NEWCOMER


def _stores(variables: Mapping[str, str], root: Store) -> Iterator[Store]:
    """Yield ``root`` and the stores of its versions."""
    above = without_version(variables)
    versions = [int(name) for name in root.listing("").directories if name.isdecimal()]
    yield root
    for version in versions if str(root).endswith("/wal") else ():
        yield open_store(with_version(above, version), SHORT_PATIENCE)


def _has_content(store: Store) -> bool:
    return any(next(store.tree(directory), None) for directory in (BACKUP_DIRECTORY, WAL_DIRECTORY))


def _has_wal_of(store: Store, codec: Codec, identifier: int) -> bool:
    """True if a backup or a timeline has this system identifier, or if that cannot be read."""
    try:
        # WAL-E does not store the identifier of a backup.
        return any(backup.system_identifier in (0, identifier) for backup in read_sentinels(store)[0]) or any(
            system_identifier(next(codec.decode(name, store.read(name)), b"")) == identifier
            for name in _first_segments(store)
        )
    except (Damaged, Missing):
        # The pod may have only a public key. Stopping a cluster that archives today would be worse.
        return True


def _first_segments(store: Store) -> Iterator[str]:
    """Yield the object of each timeline's first segment, with one request for each timeline."""
    after = ""
    while names := [stored.name for stored in islice(store.tree(WAL_DIRECTORY, after), FILES_TO_SEGMENT)]:
        timeline = names[0][: len(WAL_DIRECTORY) + 9]
        segments = (name for name in names if is_segment(split_name(name.rpartition("/")[2])[0]))
        yield from islice((name for name in segments if name.startswith(timeline)), 1)
        after = f"{timeline}~"


def _is_abandoned_by(cluster: Cluster, stores: Sequence[Store]) -> bool:
    """True if a cluster of this name took the last backup, and nothing has been written for a day.

    Backups name their pod, but not its namespace. While that pod's cluster may be running, it could be another team's.
    """
    stored = [backup for store in stores for backup in read_sentinels(store)[0]]
    newest, limit = max(stored, key=lambda backup: backup.finished, default=None), datetime.now(UTC) - ABANDONED_AFTER
    if (
        newest is None
        or newest.finished > limit
        or not re.fullmatch(rf"{re.escape(cluster.name)}-\d+", newest.hostname)
    ):
        return False
    return all(file.modified < limit for store in stores for file in store.tree(WAL_DIRECTORY))
