"""A place in the WAL at which a replica's next backup can start.

A backup of a replica starts at the last checkpoint of the primary that the replica has replayed. If there was none
since the last backup, the new one would start at the same place: PostgreSQL refuses it as an increment, and as a full
backup it would have the name of the last one. So the primary is asked for a checkpoint first.
"""

from __future__ import annotations

import logging
import time

import psycopg

from pgarchive import server
from pgarchive.names import parse_lsn
from pgarchive.server import ServerError

logger = logging.getLogger(__name__)

PAUSE = 0.2


def renew(replica: str, primary: str, used: int, segment_size: int, seconds: float) -> None:
    """Let the replica have a checkpoint in a later WAL file than the position ``used``.

    ``replica`` and ``primary`` as for ``server.connect``. Raises ServerError if the primary refuses the checkpoint, or
    if the replica does not replay it in so many seconds.
    """
    with server.connect(replica) as connection:
        if _last_checkpoint(connection) // segment_size > used // segment_size:
            return
        logger.info("no checkpoint since the last backup; requesting one on the primary")
        wanted = _checkpoint(primary)
        deadline = time.monotonic() + seconds
        while _last_checkpoint(connection) < wanted:
            if time.monotonic() > deadline:
                raise ServerError(f"the replica has not replayed the primary's checkpoint within {seconds:.0f} s")
            time.sleep(PAUSE)


@server.refusal("the replica makes no restart point")
def _last_checkpoint(connection: psycopg.Connection[tuple[object, ...]]) -> int:
    """Where the WAL begins that the newest replayed checkpoint needs."""
    connection.execute("CHECKPOINT")
    row = connection.execute("SELECT redo_lsn::text FROM pg_control_checkpoint()").fetchone()
    assert row is not None
    return parse_lsn(str(row[0]))


@server.refusal("the primary makes no checkpoint")
def _checkpoint(primary: str) -> int:
    with server.connect(primary) as connection:
        # Names of backups have the WAL file in which they start.
        connection.execute("SELECT pg_switch_wal()")
        return _last_checkpoint(connection)
