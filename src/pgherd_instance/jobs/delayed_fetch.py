"""``delayed-fetch NAME TARGET``: the ``restore_command`` of a server with ``recovery_min_apply_delay``.

PostgreSQL delays only commits, so a standby leader gets a segment only once it has been in the archive for the delay.
The command waits instead of failing, because the server would then stream the same WAL.
"""

from __future__ import annotations

import json
import logging
import os
import time
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path

import psycopg
from psycopg import pq

from pgarchive import __main__ as pgarchive
from pgarchive.archiver.service import PATIENCE_OF_STANDBY
from pgarchive.errors import ArchiveError
from pgarchive.names import is_segment
from pgarchive.wal import open_archive
from pgherd_instance.postgres import connection, sessions
from pgherd_instance.sampler.replication.reading import WITHHOLDING
from pgherd_instance.supervisor import pause

logger = logging.getLogger(__name__)

PAUSE = 1.0
FOR_REPLAY = "RECOVERYXLOG"
"""The name of the target if PostgreSQL asks. Patroni and ``pg_rewind`` use the same command."""
DELAY = "SELECT current_setting('recovery_min_apply_delay')::interval"


def main(arguments: Sequence[str]) -> int:
    """Return the exit status of ``pgarchive wal-fetch``."""
    name, target = arguments
    if is_segment(name) and Path(target).name == FOR_REPLAY and _may_wait():
        try:
            archive = open_archive(os.environ)
            archive.require_answer(PATIENCE_OF_STANDBY)
            archived = archive.archived_at(name)
        except (ArchiveError, OSError) as error:
            logger.warning("cannot fetch %s: %s", name, error)
            return 1
        if archived is None:
            return 1
        _await_delay(archived)
    return pgarchive.main(["wal-fetch", name, target])


def _is_following(data: Path) -> bool:
    """False once a promotion has begun, which replays all WAL."""
    try:
        is_standby = bool(json.loads((data / pause.COPY).read_text()).get("standby_cluster"))
    except (OSError, ValueError):
        is_standby = True
    return is_standby and not (data / "promote").exists()


def _may_wait() -> bool:
    """False also while the server starts, because it needs WAL to become consistent."""
    return _is_following(connection.data()) and pq.PGconn.ping(sessions.local().encode()) == pq.Ping.OK


def _await_delay(archived: datetime) -> None:
    """The delay is read again and again, because the user may change it meanwhile."""
    data = connection.data()
    while _may_wait():
        try:
            with sessions.connect(sessions.local(), application_name=WITHHOLDING) as server:
                while _is_following(data) and datetime.now(UTC) < archived + sessions.value(server, DELAY):
                    time.sleep(PAUSE)
            return
        except psycopg.Error as error:
            logger.warning("cannot read the delay, so the replay waits: %s", sessions.message(error))
            time.sleep(10 * PAUSE)
