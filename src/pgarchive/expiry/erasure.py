"""Deletes the whole archive of a cluster that no longer exists.

Invariants:

* Only the archive's own directories are deleted. Another archive may be below the same prefix.
* Sentinels go first, so an interrupted deletion lists no partial backup.
* The owner's record goes last, so an interrupted deletion can be found and repeated.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from itertools import islice

from pgarchive import holds, switches, tails, unrecorded, writers
from pgarchive.errors import ArchiveError
from pgarchive.names import BACKUP_DIRECTORY, WAL_DIRECTORY
from pgarchive.ownership import description, heartbeat, record
from pgarchive.store import Store
from pgarchive.store.interface import PROBE

DIRECTORIES = (
    BACKUP_DIRECTORY, WAL_DIRECTORY, tails.DIRECTORY, switches.DIRECTORY, unrecorded.ABSENCES, writers.DIRECTORY,
    holds.DIRECTORY,
)  # fmt: skip
BATCH = 1000
"""Objects for each deletion. The list of all may not fit into memory."""
PAUSE = 2.0
"""Seconds between two reads of the heartbeat."""


class InUse(ArchiveError):
    """The archive may be another cluster's, or is still written or read. Nothing was deleted."""


def require_unused(root: Store, versions: Sequence[Store], cluster: record.Cluster) -> None:
    """Raise InUse unless the archive is only this cluster's, and nothing writes or reads it. Raises Unavailable.

    ``root`` has the record, and ``versions`` are the directories with backups. After a recent heartbeat, this waits
    until the owner counts as gone.
    """
    stored = record.read(root)
    if stored is None:
        raise InUse(f"{root} names no owner. To fix: if it is yours, delete it with the store's own tools")
    if others := [str(one) for one in (stored.owner, *record.sharers(root, stored)) if one != cluster]:
        raise InUse(f"{root} also has the data of {', '.join(others)}")
    if stored.owner.site and stored.owner.site != cluster.site:
        raise InUse(
            f"{root} was written from another Kubernetes, where {cluster} may be hibernated. "
            "To fix: delete it from there, or with the store's own tools"
        )
    _await_silence(root)
    now = heartbeat.store_time(root)
    if until := max(filter(None, (holds.held_until(store, now) for store in versions)), default=None):
        raise InUse(
            f"a restore, a clone or a standby cluster may be reading {root}. "
            f"To fix: try again after {until:%Y-%m-%d %H:%M:%S} UTC, when it no longer counts as reading"
        )


def _await_silence(root: Store) -> None:
    if (last := heartbeat.read(root)) is None:
        return
    silence = max(0.0, (heartbeat.store_time(root) - last.stored).total_seconds())
    deadline = time.monotonic() + heartbeat.SILENT_AFTER - silence
    while (left := deadline - time.monotonic()) > 0:
        time.sleep(min(PAUSE, left))
        if heartbeat.read(root) != last:
            raise InUse(f"a running cluster still writes to {root}. To fix: stop its pods")


def erase(root: Store, versions: Sequence[Store]) -> int:
    """Delete the archive, and return the number of objects. Raises Unavailable; another call then continues."""
    count = 0
    for store in versions:
        count += _delete(store, (stored.name for stored in store.listing(BACKUP_DIRECTORY).objects))
    for store in versions:
        for directory in DIRECTORIES:
            count += _delete(store, (stored.name for stored in store.tree(directory)))
        store.delete([PROBE])  # no listing shows it
    last = (description.OBJECT, record.RECORD)
    names = [stored.name for stored in root.tree(record.DIRECTORY)]
    count += _delete(root, (name for name in names if name not in last))
    return count + sum(_delete(root, iter([name])) for name in last if name in names)


def _delete(store: Store, names: Iterator[str]) -> int:
    count = 0
    while batch := list(islice(names, BATCH)):
        store.delete(batch)
        count += len(batch)
    return count
