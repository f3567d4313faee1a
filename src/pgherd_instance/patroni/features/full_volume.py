"""Makes the database read-only while its volume is nearly full (:mod:`pgherd_instance.system.disk_space`).

A thread measures every second, because a fast writer can fill a small volume between two of Patroni's cycles. The
thread only wakes Patroni, which applies the parameter like any other. No state is stored: a restarted Patroni measures
again.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from pgherd_instance.system import disk_space

logger = logging.getLogger(__name__)

TAG = "volume"
POLL_INTERVAL = 1.0
PARAMETER = "default_transaction_read_only"
END_WRITERS = """
SELECT pg_catalog.count(pg_catalog.pg_terminate_backend(pid)) FROM pg_catalog.pg_stat_activity
WHERE backend_type = 'client backend' AND backend_xid IS NOT NULL AND pid <> pg_catalog.pg_backend_pid()
"""


class FullVolumeGuard:
    """Watches the volume. ``refuses`` is the desired read-only state, and ``applied`` is the one PostgreSQL has."""

    def __init__(self) -> None:
        self.refuses = self.applied = False
        self._growth = disk_space.Growth()
        self._volume: disk_space.Volume | None = None
        self._thread: threading.Thread | None = None

    def watch(self, ha: Any) -> None:
        """Start the thread in Patroni's first cycle."""
        if self._thread is None:
            self._thread = threading.Thread(target=self._run, args=(ha,), name="disk-space", daemon=True)
            self._thread.start()

    def _run(self, ha: Any) -> None:
        directory = Path(ha.state_handler.data_dir).parent
        while True:
            try:
                self._observe(ha, disk_space.measure(directory))
            except OSError as error:
                logger.warning("cannot measure the free space of %s: %s", directory, error.strerror)
            time.sleep(POLL_INTERVAL)

    def _observe(self, ha: Any, volume: disk_space.Volume) -> None:
        self._volume = volume
        self._growth.note(volume, datetime.now(UTC))
        refuses = volume.refuses_writes(already=self.refuses)
        if refuses != self.refuses:
            self.refuses = refuses
            ha.wakeup()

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
                verb = "is read-only: its volume is nearly full" if self.applied else "accepts writes again"
                logger.warning("the database %s", verb)
            elif (
                applied
                and self._volume is not None
                and self._volume.terminates_writers
                and ha.state_handler.is_primary()
            ):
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


GUARD = FullVolumeGuard()
