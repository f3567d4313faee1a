"""Keeps the WAL on its volume, and rebuilds a member that has lost it (:mod:`pgherd_instance.system.wal_volume`).

Patroni has no callback before a start, and would try forever to recover data without its WAL.

Invariant: a member without its WAL neither starts nor keeps the leader lock. Its data stays until there is a leader
to copy (``reinitialize``), so the volume can still be brought back.
"""

from __future__ import annotations

import contextlib
import logging
import threading
import time
from pathlib import Path
from typing import Any

from patroni.postgresql.connection import get_connection_cursor
from patroni.postgresql.misc import PostgresqlRole, PostgresqlState
from patroni.postgresql.rewind import REWIND_STATUS

from pgherd_instance.patroni.features import failed_start, full_volume
from pgherd_instance.patroni.features.reinitialize import reinitialize
from pgherd_instance.system.patching import Original
from pgherd_instance.system.volume import VolumeLayout
from pgherd_instance.system.wal_volume import WAL, WalVolume, is_lost, target_of
from pgjobs.wal_volume import TAG, Stage

logger = logging.getLogger(__name__)

INTERVAL = 3.0
CHECKPOINT_INTERVAL = 30.0
LOST = "its WAL volume was lost. To fix, if no other member can lead: bring that volume back, or run pgherd restore"
HAS_UNNEEDED_WAL = """
SELECT NOT EXISTS (SELECT FROM pg_catalog.pg_ls_archive_statusdir() WHERE name = oldest || '.ready')
   AND NOT EXISTS (SELECT FROM pg_catalog.pg_replication_slots
                   WHERE pg_catalog.right(pg_catalog.pg_walfile_name(restart_lsn), 16) <= pg_catalog.right(oldest, 16))
FROM (SELECT pg_catalog.min(name) FROM pg_catalog.pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$') AS wal (oldest)
"""


class Caretaker:
    """Looks after the volume in a thread, so that a frozen volume does not stop Patroni's loop."""

    def __init__(self) -> None:
        self._volume = WalVolume.of_pod()
        self._directories: int | None = None
        self._problem = ""
        self._is_lost = False
        self._next_checkpoint = 0.0

    def start(self, initialize: Original, ha: Any, *arguments: Any) -> None:
        initialize(ha, *arguments)
        if self._volume is not None:
            threading.Thread(target=self._run, args=(ha, self._volume), name="wal-volume", daemon=True).start()

    def place(self, launch: Original, command: str, data: str, *rest: Any) -> Any:
        """Move the WAL before each start, because Patroni's own methods and those of users create data too."""
        self._is_lost = False
        if self._volume is not None:
            # Imported on demand: a member without the volume saves its time and memory.
            from pgherd_instance.postgres.wal_placement import place_wal

            self._problem = place_wal(Path(data))
        return launch(command, data, *rest)

    def require_wal(self, recover: Original, ha: Any) -> Any:
        with contextlib.suppress(OSError):  # PostgreSQL reports a failed volume itself
            self._is_lost = self._lacks_wal(Path(ha.state_handler.data_dir))
            if self._volume is not None:
                self._volume.release_ballast()
        if not self._is_lost:
            return recover(ha)
        ha.watchdog.disable()
        ha.state_handler.set_role(PostgresqlRole.UNINITIALIZED)
        ha.state_handler.set_state(PostgresqlState.START_FAILED)
        if ha.has_lock():
            ha.release_leader_key_voluntarily()
            return "released the leader lock, because the WAL volume was lost"
        ha._rewind._state = REWIND_STATUS.FAILED
        return reinitialize(ha) or f"not starting: {LOST}"

    def _lacks_wal(self, data: Path) -> bool:
        """Without containers, a link also reaches a volume that the pod does not have. That claim will be deleted."""
        return target_of(data / WAL) is not None if self._volume is None else is_lost(data)

    def tags(self, ha: Any) -> dict[str, Any]:
        report: dict[str, Any] = {"stage": (self._volume.stage if self._volume else Stage.ABSENT).value}
        report |= full_volume.GUARD.wal_usage()
        if self._directories is not None:
            report["directories"] = self._directories
        if self._problem:
            report["problem"] = self._problem
        is_stuck = self._is_lost and ha.state_handler.state in failed_start.DOWN
        return {TAG: report, failed_start.TAG: LOST if is_stuck else ""}

    def _run(self, ha: Any, volume: WalVolume) -> None:
        while True:
            try:
                self._tend(ha, volume)
            except Exception as error:  # the next round tries again
                logger.warning("cannot clean up the WAL volume: %s", error)
            time.sleep(INTERVAL)

    def _tend(self, ha: Any, volume: WalVolume) -> None:
        server = ha.state_handler
        with volume.locked():
            volume.collect(VolumeLayout(Path(server.data_dir)), streams=_streams(ha))
            self._directories = len(volume.directories())
        volume.keep_ballast()
        is_primary = server.role == PostgresqlRole.PRIMARY and server.state == PostgresqlState.RUNNING
        if is_primary and full_volume.GUARD.wal_is_full and time.monotonic() >= self._next_checkpoint:
            self._next_checkpoint = time.monotonic() + CHECKPOINT_INTERVAL
            _remove_unneeded_wal(server)


def _streams(ha: Any) -> bool:
    """True if the running server streams. The store alone may still have what an earlier pod has published."""
    server, cluster = ha.state_handler, ha.cluster
    if server.state != PostgresqlState.RUNNING or not cluster or cluster.is_unlocked():
        return False
    member = cluster.get_member(server.name, fallback_to_leader=False)
    return member is not None and member.data.get("replication_state") == "streaming"


def _remove_unneeded_wal(server: Any) -> None:
    """Only a checkpoint removes WAL, and a read-only server skips its timed ones. A futile one would add WAL."""
    with get_connection_cursor(**server.connection_pool.conn_kwargs) as cursor:
        cursor.execute(HAS_UNNEEDED_WAL)
        has_unneeded = cursor.fetchone() == (True,)
    if has_unneeded:
        server.checkpoint()


CARETAKER = Caretaker()
