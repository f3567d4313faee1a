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
        desired = _checkpoint(primary)
        deadline = time.monotonic() + seconds
        while _last_checkpoint(connection) < desired:
            if time.monotonic() > deadline:
                raise ServerError(f"the replica has not replayed the primary's checkpoint within {seconds:.0f} s")
            time.sleep(PAUSE)


@server.refusal("cannot create a restartpoint on the replica")
def _last_checkpoint(connection: psycopg.Connection[tuple[object, ...]]) -> int:
    """Run a checkpoint and return its redo LSN."""
    connection.execute("CHECKPOINT")
    row = connection.execute("SELECT redo_lsn::text FROM pg_control_checkpoint()").fetchone()
    assert row is not None
    return parse_lsn(str(row[0]))


@server.refusal("cannot run a checkpoint on the primary")
def _checkpoint(primary: str) -> int:
    with server.connect(primary) as connection:
        # A backup is named after its first WAL file.
        connection.execute("SELECT pg_switch_wal()")
        return _last_checkpoint(connection)
