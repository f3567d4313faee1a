"""Keeps the slot of an absent member from retaining WAL that the archive has.

Patroni keeps a slot for a member that is down or copies its data, and for half an hour after its removal. The primary's
volume would fill up meanwhile. Such a member can read the older WAL from the archive, so its slot is advanced.

Invariant: a slot never passes a file that waits for its upload. Without a working archive, no slot is advanced.
"""

from __future__ import annotations

import logging
import time
from pathlib import Path
from typing import Any

from patroni.dcs import slot_name_from_member_name
from patroni.postgresql.misc import PostgresqlRole, PostgresqlState

from pgarchive.archiver.wal_directory import MARKS, WalDirectory
from pgarchive.names import Segment, is_segment
from pgherd_instance.jobs.backup import archive_status
from pgjobs.values import format_lsn

logger = logging.getLogger(__name__)

KEPT = 256 * 2**20
"""Bytes of archived WAL that a slot retains, so that a member streams at once after a short absence."""
INTERVAL = 10.0
POSITION = """
SELECT pg_catalog.pg_wal_lsn_diff(pg_catalog.pg_current_wal_flush_lsn(), '0/0')::bigint,
       pg_catalog.pg_size_bytes(pg_catalog.current_setting('wal_segment_size')),
       pg_catalog.current_setting('archive_command')
WHERE NOT pg_catalog.pg_is_in_recovery()
"""
ADVANCE = """
SELECT pg_catalog.pg_replication_slot_advance(slot_name, %s::pg_lsn) FROM pg_catalog.pg_replication_slots
WHERE slot_type = 'physical' AND NOT active AND slot_name ~ %s AND restart_lsn < %s::pg_lsn
"""


class IdleSlots:
    def __init__(self) -> None:
        self._next = 0.0

    def advance(self, ha: Any) -> None:
        """Runs after each cycle of Patroni, and raises nothing."""
        server = ha.state_handler
        is_primary = server.state == PostgresqlState.RUNNING and server.role == PostgresqlRole.PRIMARY
        if not is_primary or ha._async_executor.busy or time.monotonic() < self._next:
            return
        self._next = time.monotonic() + INTERVAL
        try:
            if (position := _archived_before(server) - KEPT) > 0:
                members, lsn = rf"^{slot_name_from_member_name(server.scope)}_\d+$", format_lsn(position)
                server.query(ADVANCE, lsn, members, lsn, retry=False)
        except Exception as error:
            logger.warning("cannot advance the slots of absent members: %s", error)


def _archived_before(server: Any) -> int:
    """Return the position up to which the archive has the WAL; 0 if the members cannot rely on it."""
    data = Path(server.data_dir)
    status = archive_status.read(data)
    if "since" not in status or status.keys() & {"off", "problem", "conflict"}:
        return 0
    for position, size, command in server.query(POSITION, retry=False):
        if f"pg_wal/{MARKS}/" in command:
            waiting = filter(is_segment, WalDirectory(data, "").waiting())
            return int(min([position // size * size, *(Segment.parse(name, size).start for name in waiting)]))
    return 0


IDLE_SLOTS = IdleSlots()
