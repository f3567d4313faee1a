"""Makes the database read-only while one of its volumes is nearly full (:mod:`pgherd_instance.system.disk_space`).

A thread measures every second, because a fast writer can fill a small volume between two of Patroni's cycles. The
thread limits the logs and wakes Patroni, which applies the parameter like any other. No state is stored: a restarted
Patroni measures again.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from pgherd_instance.postgres import log_limit
from pgherd_instance.system import disk_space
from pgherd_instance.system.wal_volume import WalVolume, target_of

logger = logging.getLogger(__name__)

TAG = "volume"
POLL_INTERVAL = 1.0
PARAMETER = "default_transaction_read_only"
END_WRITERS = """
SELECT pg_catalog.count(pg_catalog.pg_terminate_backend(pid)) FROM pg_catalog.pg_stat_activity
WHERE backend_type = 'client backend' AND backend_xid IS NOT NULL AND pid <> pg_catalog.pg_backend_pid()
"""


class FullVolumeGuard:
    """Watches the volumes. ``refuses`` is the desired read-only state, and ``applied`` is the one PostgreSQL has."""

    def __init__(self) -> None:
        self.refuses = self.applied = False
        self._data_is_full = self.wal_is_full = self._terminates = False
        self._wal: disk_space.Volume | None = None
        self._growth = disk_space.Growth()
        self._volume: disk_space.Volume | None = None
        self._thread: threading.Thread | None = None

    def watch(self, ha: Any) -> None:
        """Start the thread in Patroni's first cycle."""
        if self._thread is None:
            self._thread = threading.Thread(target=self._run, args=(ha,), name="disk-space", daemon=True)
            self._thread.start()

    def _run(self, ha: Any) -> None:
        data, wal = Path(ha.state_handler.data_dir), WalVolume.of_pod()
        while True:
            try:
                self._observe(ha, data, wal)
            except OSError as error:
                logger.warning("cannot measure or free the space of %s: %s", error.filename, error.strerror)
            time.sleep(POLL_INTERVAL)

    def _observe(self, ha: Any, data: Path, wal: WalVolume | None) -> None:
        self._volume = volume = disk_space.measure(data.parent)
        self._wal = wal.measure() if wal else None
        in_use = self._wal if wal and target_of(data / "pg_wal") else None
        self._growth.note(volume, datetime.now(UTC))
        self._data_is_full = volume.refuses_writes(already=self._data_is_full)
        self.wal_is_full = in_use is not None and in_use.refuses_writes(already=self.wal_is_full)
        self._terminates = any(one.terminates_writers for one in (volume, in_use) if one)
        refuses = self._data_is_full or self.wal_is_full
        if refuses != self.refuses:
            self.refuses = refuses
            ha.wakeup()
        log_limit.trim(data, data.with_name("pg_log"), volume)

    def apply(self, ha: Any) -> None:
        """Apply the read-only state and terminate remaining writers. Runs in Patroni's main thread.

        Does nothing during bootstrap, because Patroni deletes a new cluster if one of its first writes fails. Never
        raises, because a failed cycle can cost the leader lock. The next cycle retries.
        """
        if ha.state_handler.bootstrapping:
            return
        applied = self.applied
        try:
            if self.refuses != applied:
                self.applied = self.refuses
                ha.state_handler.reload_config(ha.patroni.config["postgresql"])
                volume = "WAL volume" if self.wal_is_full else "volume"
                verb = f"is read-only: its {volume} is nearly full" if self.applied else "accepts writes again"
                logger.warning("the database %s", verb)
            elif applied and self._terminates and ha.state_handler.is_primary():
                ha.state_handler.query(END_WRITERS)
        except Exception as error:
            self.applied = applied
            logger.warning("cannot apply the read-only state for the free disk space: %s", error)

    def set_read_only(self, parameters: dict[str, Any], _section: Mapping[str, Any]) -> None:
        if self.applied:
            parameters[PARAMETER] = "on"

    def tags(self, _ha: Any) -> dict[str, Any]:
        """Return the tag, which is empty before the first measurement."""
        if self._volume is None:
            return {}
        full = self._growth.full_at(datetime.now(UTC))
        return {TAG: disk_space.tag(self._volume, full, read_only=self.applied)}

    def wal_usage(self) -> Mapping[str, Any]:
        """Return the same for the WAL volume. It has no forecast, because WAL grows only until the next checkpoint."""
        return disk_space.tag(self._wal, None, read_only=self.applied and self.wal_is_full) if self._wal else {}


GUARD = FullVolumeGuard()
