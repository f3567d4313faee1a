"""``replay-tail``: brings a standby to the end of the archive before its promotion.

Invariant: a failure is noted for the report that follows (``promotion_report``), and never prevents the promotion.
"""

from __future__ import annotations

import contextlib
import logging
import os
import signal
import time
from collections.abc import Sequence
from pathlib import Path

from pgarchive.archiver.promotion import supply_tail
from pgarchive.archiver.service import PATIENCE_OF_STANDBY
from pgarchive.errors import ArchiveError, Unavailable
from pgarchive.system import environment
from pgarchive.wal import WalArchive, open_archive
from pgherd_instance.config.archive_settings import FROM_ARCHIVE, STANDBY_FROM_ARCHIVE
from pgherd_instance.postgres import connection, sessions
from pgherd_instance.system import whole_files
from pgherd_instance.system.volume import VolumeLayout

logger = logging.getLogger(__name__)

REPLAYED = "SELECT (pg_last_wal_replay_lsn() - '0/0')::bigint"
SEGMENT_SIZE = "SELECT bytes_per_wal_segment FROM pg_control_init()"
TARGET = "SELECT current_setting('recovery_target_time') || current_setting('recovery_target_lsn')"
STALLED_AFTER, PAUSE = 15.0, 0.1
"""Seconds. An idle standby looks for new WAL every five."""


def main(_: Sequence[str]) -> int:
    """Return 0 when the server has replayed what it can."""
    data = connection.data()
    with sessions.connect(sessions.local()) as server:
        # A standby that stops at a time is meant to discard the later WAL.
        if sessions.value(server, TARGET):
            return 0
        is_standby_cluster = "env-standby" in sessions.value(server, "SHOW restore_command")
        try:
            problem = replay_to_end(server, answering_archive(of_source=is_standby_cluster), data)
        except (ArchiveError, OSError) as error:
            problem = str(error)
            if isinstance(error, Unavailable) and not is_standby_cluster:
                VolumeLayout(data).not_compared.touch()
    if problem:
        logger.warning("promoting without the end of the archive: %s", problem)
    whole_files.write(VolumeLayout(data).from_archive, problem)
    return 0


def answering_archive(*, of_source: bool) -> WalArchive:
    """Open the cluster's own archive, or that of a standby cluster's source. Raises ArchiveError, OSError."""
    section = connection.patroni()["postgresql"].get(STANDBY_FROM_ARCHIVE if of_source else FROM_ARCHIVE)
    if section is None:
        raise ArchiveError("this pod has no address of the archive")
    archive = open_archive(environment.enter(Path(section["environment"])))
    archive.require_answer(PATIENCE_OF_STANDBY)
    return archive


def replay_to_end(server: sessions.Session, archive: WalArchive, data: Path) -> str:
    """Replay all that can be reached, and return why later WAL cannot, or ''. Raises ArchiveError, OSError."""
    end = supply_tail(archive, data, sessions.value(server, REPLAYED), sessions.value(server, SEGMENT_SIZE))
    # Only the promotion ends a delay, and it then replays all WAL.
    is_delayed = sessions.value(server, "SHOW recovery_min_apply_delay") != "0"
    if not is_delayed and sessions.value(server, REPLAYED) <= end.position:
        _await_replay(server, end.position)
    return end.problem


def _await_replay(server: sessions.Session, last: int) -> None:
    """Wait for the record at ``last``. A server that is waiting for a stream would be promoted without reading it."""
    logger.info("replaying the end of the archive before the promotion")
    _end_stream(server)
    known, deadline = -1, 0.0
    while (replayed := sessions.value(server, REPLAYED)) <= last:
        if replayed != known:
            known, deadline = replayed, time.monotonic() + STALLED_AFTER
        elif time.monotonic() > deadline:
            raise ArchiveError(f"the replay made no progress for {STALLED_AFTER:.0f} s")
        time.sleep(PAUSE)


def _end_stream(server: sessions.Session) -> None:
    """Make the server look into ``pg_wal`` now. A connection to a silent primary would keep it waiting for a minute."""
    for (pid,) in server.execute("SELECT pid FROM pg_stat_wal_receiver"):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGTERM)
    server.execute("SELECT pg_reload_conf()")
