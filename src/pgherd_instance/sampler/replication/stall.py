"""Notes the finished transactions while a synchronous standby is behind, because a crash leaves no time for that.

One finished commit that the new primary lacks makes a member keep all of them
(:mod:`pgherd_instance.patroni.features.diverged_commits`). Nothing is written while the standbys keep up.
"""

from __future__ import annotations

import contextlib
import time
from pathlib import Path

import msgspec

from pgherd_instance.postgres import finished_transactions
from pgherd_instance.sampler.server import Connection, Unavailable

INTERVAL = 0.1
"""Seconds between two readings while a standby is behind."""
_QUERY = """
SELECT CASE WHEN pg_is_in_recovery() OR current_setting('synchronous_standby_names') = '' THEN '{}'
ELSE json_build_object(
    'snapshot', txid_current_snapshot()::text,
    'inserted', pg_current_wal_insert_lsn() - '0/0',
    'flushed', pg_current_wal_flush_lsn() - '0/0',
    'confirmed', (
        SELECT coalesce(min(flush_lsn - '0/0'), 0) FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum'))
) END"""


class _Progress(msgspec.Struct, frozen=True):
    snapshot: str = ""
    inserted: int = 0
    flushed: int = 0
    confirmed: int = 0


class StallWatch:
    """Watches the server of the data directory ``data``, in the thread that owns the connection."""

    def __init__(self, data: Path, server: Connection) -> None:
        self._data, self._server = data, server
        self._noted = ""

    def watch(self, until: float) -> None:
        """Take a reading. Repeat it during a stall, up to the monotonic time ``until``."""
        with contextlib.suppress(Unavailable, OSError):
            awaited = self._server.read(_QUERY, _Progress)
            while awaited.confirmed < awaited.flushed:
                time.sleep(INTERVAL)
                now = self._server.read(_QUERY, _Progress)
                if not now.snapshot or now.confirmed >= awaited.flushed:
                    return
                self._note(now)
                if time.monotonic() + INTERVAL > until:
                    return

    def _note(self, now: _Progress) -> None:
        if now.snapshot != self._noted:
            finished_transactions.write(self._data, now.snapshot, now.inserted)
            self._noted = now.snapshot
