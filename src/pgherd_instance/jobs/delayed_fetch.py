"""``delayed-fetch NAME TARGET``: the ``restore_command`` of a server with ``recovery_min_apply_delay``.

PostgreSQL delays only commits, so a standby leader gets a segment only once it has been in the archive for the delay.
The command waits instead of failing, because the server would then stream the same WAL.
"""

from __future__ import annotations

import logging
import os
import time
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path

import psycopg
from psycopg import pq

from pgarchive import __main__ as pgarchive
from pgarchive.archiver.service import PATIENCE_OF_STANDBY
from pgarchive.errors import ArchiveError
from pgarchive.names import Segment, is_segment
from pgarchive.wal import open_archive
from pgherd_instance.postgres import connection, data_directory, sessions
from pgherd_instance.postgres.programs import InstanceLayout, run
from pgherd_instance.sampler.replication.reading import WITHHOLDING
from pgherd_instance.system import cached_configuration
from pgherd_instance.system.volume import major_of
from pgjobs.values import parse_lsn

logger = logging.getLogger(__name__)

PAUSE = 1.0
FOR_REPLAY = "RECOVERYXLOG"
"""The name of the target if PostgreSQL asks. Patroni and ``pg_rewind`` use the same command."""
DELAY = "SELECT current_setting('recovery_min_apply_delay')::interval"


def main(arguments: Sequence[str]) -> int:
    """Return the exit status of ``pgarchive wal-fetch``."""
    name, target = arguments
    layout = InstanceLayout.configured(connection.patroni())
    if is_segment(name) and Path(target).name == FOR_REPLAY and _is_following(layout.data):
        try:
            archive = open_archive(os.environ)
            archive.require_answer(PATIENCE_OF_STANDBY)
            archived = archive.archived_at(name)
        except (ArchiveError, OSError) as error:
            logger.warning("cannot fetch %s: %s", name, error)
            return 1
        if archived is None or not _await_delay(layout, name, archived):
            return 1
    return pgarchive.main(["wal-fetch", name, target])


def _is_following(data: Path) -> bool:
    """False once a promotion has begun, which replays all WAL."""
    cached = cached_configuration.read(data)
    is_standby = cached is None or bool(cached.get("standby_cluster"))
    return is_standby and not (data / "promote").exists()


def _await_delay(layout: InstanceLayout, name: str, archived: datetime) -> bool:
    """Return True once the segment may be replayed. The delay is read repeatedly, because the user may change it."""
    while _is_following(layout.data):
        if pq.PGconn.ping(sessions.local().encode()) != pq.Ping.OK:
            # A server reads ahead while it starts, and would not become consistent if this waited.
            return _is_needed_to_start(layout, name) or datetime.now(UTC) >= archived + _configured_delay(layout)
        try:
            with sessions.connect(sessions.local(), application_name=WITHHOLDING) as server:
                while _is_following(layout.data) and datetime.now(UTC) < archived + sessions.value(server, DELAY):
                    time.sleep(PAUSE)
            break
        except psycopg.Error as error:
            logger.warning("cannot read the delay, so the replay waits: %s", sessions.message(error))
            time.sleep(10 * PAUSE)
    return True


def _is_needed_to_start(layout: InstanceLayout, name: str) -> bool:
    """True if the data needs the segment to become consistent."""
    control = data_directory.control(layout, layout.data)
    if (layout.data / "backup_label").exists() or parse_lsn(control["Backup start location"]):
        return True
    start = Segment.parse(name, int(control["Bytes per WAL segment"])).start
    return start < parse_lsn(control["Minimum recovery ending location"])


def _configured_delay(layout: InstanceLayout) -> timedelta:
    server = layout.program(major_of(layout.data), "postgres")
    answer = run(layout, [server, "-C", "recovery_min_apply_delay", "-D", str(layout.data)])
    return timedelta(milliseconds=int(answer.stdout))
