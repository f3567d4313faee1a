"""A fresh restartpoint for a replica's next backup.

A backup of a replica starts at the last replayed checkpoint. Without a new checkpoint, it would start at the same LSN
as the previous backup. PostgreSQL rejects that for an incremental backup, and a full backup would reuse the previous
name. A checkpoint is therefore requested on the primary first.
"""

from __future__ import annotations

import logging
import time

import psycopg

from pgarchive import server
from pgarchive.server import ServerError
from pgarchive.system.stall import StallLimit
from pgjobs.values import parse_lsn

logger = logging.getLogger(__name__)

SHORTEST_PAUSE, LONGEST_PAUSE = 0.01, 0.2
"""Seconds between two attempts. A replica without lag has the checkpoint at once."""


def renew(replica: str, primary: str, used: int, segment_size: int, seconds: float) -> None:
    """Let the replica have a checkpoint in a later WAL file than the position ``used``.

    ``replica`` and ``primary`` as for ``server.connect``. Raises ServerError if the primary refuses the checkpoint, or
    if the replica gets no closer to it for so many seconds.
    """
    with server.connect(replica) as connection:
        if _last_checkpoint(connection) // segment_size > used // segment_size:
            return
        logger.info("no checkpoint since the last backup; requesting one on the primary")
        desired, record = _checkpoint(primary)
        limit = StallLimit(seconds, lambda: min(_replayed(connection), record))
        pause = SHORTEST_PAUSE
        while _last_checkpoint(connection) < desired:
            if limit.is_reached():
                raise ServerError(f"the replica has got no closer to the primary's checkpoint for {seconds:.0f} s")
            time.sleep(pause)
            pause = min(2 * pause, LONGEST_PAUSE)


@server.refusal("cannot create a restartpoint on the replica")
def _last_checkpoint(connection: psycopg.Connection[tuple[object, ...]]) -> int:
    """Run a checkpoint and return its redo LSN."""
    connection.execute("CHECKPOINT")
    row = connection.execute("SELECT redo_lsn::text FROM pg_control_checkpoint()").fetchone()
    assert row is not None
    return parse_lsn(str(row[0]))


@server.refusal("cannot read the replayed position")
def _replayed(connection: psycopg.Connection[tuple[object, ...]]) -> int:
    ((position,),) = connection.execute("SELECT coalesce(pg_last_wal_replay_lsn(), '0/0')::text").fetchall()
    return parse_lsn(str(position))


@server.refusal("cannot run a checkpoint on the primary")
def _checkpoint(primary: str) -> tuple[int, int]:
    """Return the LSNs at which the new checkpoint begins and ends."""
    with server.connect(primary) as connection:
        # A backup is named after its first WAL file.
        connection.execute("SELECT pg_switch_wal()")
        redo = _last_checkpoint(connection)
        ((record,),) = connection.execute("SELECT checkpoint_lsn::text FROM pg_control_checkpoint()").fetchall()
        return redo, parse_lsn(str(record))
