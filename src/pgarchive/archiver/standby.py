"""WAL that a standby has, and the archive perhaps not.

When a primary dies, the WAL that it had not archived yet must not be missing for ever, or no restore passes it. Its
standbys have that WAL. But with ``archive_mode = on`` PostgreSQL removes it from a standby at any checkpoint, the
latest during its promotion. So all members run with ``archive_mode = always``: a standby, too, keeps each file until it
is told that the file is archived.

Invariant: a standby hears that when the archive has the file, whoever sent it. It leaves the work to the primary, and
sends by itself what is missing for a minute: the primary cannot reach the store, or is dead. After its promotion it
sends at once.
"""

from __future__ import annotations

import time

from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.errors import Postponed
from pgarchive.wal import WalArchive

FOR_PRIMARY = 60.0
"""Seconds that the primary has for a file, from the moment at which the standby had it whole."""
SHORTEST_PAUSE, LONGEST_PAUSE = 0.25, 5.0
"""Seconds between looks into the archive."""


def is_settled(archive: WalArchive, folder: WalDirectory, name: str) -> bool:
    """True if this server may forget the file without sending it. On a standby, waits for the primary.

    A server that does not run has no primary: before ``pg_rewind``, Patroni archives what only this member may have,
    and the member follows the new primary only afterwards.

    :raises Unavailable: it is not known; PostgreSQL keeps the file and asks again.
    :raises Postponed: the server stops.
    """
    if folder.is_restoring() or folder.is_outdated(name):
        # What a restore reads comes from an archive, perhaps of another cluster.
        return True
    pause, next_look = SHORTEST_PAUSE, 0.0
    while folder.is_standby() and folder.is_running():
        if folder.is_stopping():
            raise Postponed(f"{name} is left to the primary; this standby stops")
        if time.monotonic() >= next_look:
            if archive.has(name):
                return True
            if time.time() > folder.waits_since(name) + FOR_PRIMARY:
                # Without a base backup WAL is worth nothing: so in a standby cluster, whose source has the archive.
                return not archive.has_backups()
            next_look = time.monotonic() + pause
            pause = min(2 * pause, LONGEST_PAUSE)
        # A promotion is noticed at once.
        time.sleep(SHORTEST_PAUSE)
    return False
