"""Completes a WAL segment in which several timelines begin.

To stream the end of a timeline, PostgreSQL reads the next timeline's file of that segment. A promotion renames the file
of the timeline that it ends to ``.partial``. So after two promotions within one segment, a replica cannot stream from
before the first. It gets that WAL only from the archive, and only once the segment is complete.
"""

from __future__ import annotations

import logging
from pathlib import Path

import psycopg

from pgarchive.names import Timeline, history_file
from pgherd_instance.postgres import sessions
from pgjobs.values import parse_lsn

logger = logging.getLogger(__name__)

POSITION = """
SELECT pg_catalog.pg_walfile_name(lsn), lsn::text, bytes_per_wal_segment
FROM pg_catalog.pg_current_wal_lsn() AS lsn, pg_catalog.pg_control_init()
"""


def complete(conninfo: str, data: Path) -> None:
    """Switch to the next segment if more than one timeline has ended in the current one. A failure is logged."""
    try:
        with sessions.connect(conninfo) as server:
            ((name, lsn, size),) = server.execute(POSITION).fetchall()
            number = int(name[:8], 16)
            timeline = Timeline.parse(number, (data / "pg_wal" / history_file(number)).read_text())
            if sum(end // size == parse_lsn(lsn) // size for _, end in timeline.ancestors) > 1:
                logger.info("completing %s, in which several timelines begin", name)
                server.execute("SELECT pg_catalog.pg_switch_wal()")
    except (psycopg.Error, OSError, ValueError) as error:
        logger.warning("cannot complete the first WAL segment of the new timeline: %s", error)
