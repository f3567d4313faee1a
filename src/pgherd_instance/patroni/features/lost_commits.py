"""Keeps a standby cluster's copy of commits that its source has lost.

After an ordinary failover of its source, a standby cluster that is ahead sets its commits aside and is rewound
(:mod:`.diverged_commits`). But a primary that was chosen after the loss of volumes, or recovered from the archive, may
lack so much that the user prefers the standby. So that one keeps serving its data.

* Such a primary notes the timeline that it leaves, before a standby can reach it. The note is in the data directory, so
  the standby reads it with the login of ``pg_rewind``.
* A standby with more of that timeline notes its own end, and keeps it until ``pgherd demote --force``. The rewind
  removes this note.
"""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from patroni.exceptions import PostgresConnectionException
from patroni.postgresql.connection import get_connection_cursor
from patroni.postgresql.misc import PostgresqlRole, PostgresqlState
from patroni.psycopg import Error as QueryError

from pgherd_instance.patroni.features.right_to_lead import was_chosen
from pgherd_instance.system import whole_files
from pgherd_instance.system.patching import Original
from pgherd_instance.system.volume import KEPT_END, LOSSES
from pgjobs.writer import End, Position, Record, lost_at

logger = logging.getLogger(__name__)


def note_promotion(prepare: Original, server: Any) -> bool:
    """Note that the promotion of a chosen member may lose commits.

    Runs last before a promotion, when the replay of the archive has ended.
    """
    may_promote = bool(prepare(server))
    if may_promote and was_chosen():
        _note_losses(server, filter(None, [server.get_replica_timeline()]))
    return may_promote


def note_recovery(ha: Any) -> None:
    """Note the timelines that a recovery from an archive has left.

    A cluster that is bootstrapped from an archive promotes itself. Its Service has no endpoint yet.
    """
    server = ha.state_handler
    if server.bootstrapping and server.role == PostgresqlRole.PRIMARY and server.state == PostgresqlState.RUNNING:
        try:
            _note_losses(server, (line[0] for line in server.get_history(server.get_primary_timeline())))
        except (PostgresConnectionException, QueryError) as error:
            logger.warning("cannot read the timeline of the new data: %s", error)


def note_end(rewind: Any, source: Any, own: Position, theirs: Position) -> None:
    """Note this member's end if the source has lost a part of it. Raises the errors of the connection."""
    server = rewind._postgresql
    with get_connection_cursor(**rewind._conn_kwargs(source, server.config.rewind_credentials)) as cursor:
        cursor.execute("SELECT pg_catalog.pg_read_binary_file(%s, 0, 1048576, true)", (LOSSES,))
        losses = _parse_losses(bytes(cursor.fetchone()[0] or b""))
    if when := lost_at(own, theirs, losses):
        whole_files.replace(Path(server.data_dir, KEPT_END), json.dumps([when, own.end]))


def kept_end(server: Any, record: Record) -> End | None:
    """Return the end that this member keeps for its source; None if there is none, or the user has given it up."""
    try:
        when, end = json.loads(Path(server.data_dir, KEPT_END).read_text())
    except FileNotFoundError:
        return None
    is_kept = when > record.forced_at and end[0] == int(server.sysid or 0)
    return End(*end) if is_kept else None


def _note_losses(server: Any, timelines: Iterable[int]) -> None:
    """Record the timelines that may have lost commits. An error is only logged, so that it prevents no promotion."""
    file = Path(server.data_dir, LOSSES)
    try:
        known = _parse_losses(file.read_bytes() if file.exists() else b"")
        if new := dict.fromkeys(set(timelines) - known.keys(), int(time.time())):
            whole_files.write_durably(file, json.dumps(known | new))
    except OSError as error:
        logger.warning("cannot note that a standby cluster may have later commits: %s", error)


def _parse_losses(content: bytes) -> dict[int, int]:
    return {int(timeline): int(when) for timeline, when in json.loads(content or b"{}").items()}
