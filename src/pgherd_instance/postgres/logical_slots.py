"""The lasting logical slots of a server, and marks that say why a member has them.

A mark is an empty file in the slot's directory, so it ends with the slot. PostgreSQL ignores it.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from enum import StrEnum
from pathlib import Path
from typing import Any, NamedTuple

from pgjobs.slots import SHORT_LIVED

DIRECTORY = "pg_replslot"
WAL_HOLD = "pgherd_slot_copies"
"""A physical slot that keeps a replica's WAL until its copies of slots do."""
# Columns that older versions lack are read from the row's JSON.
QUERY = f"""
SELECT slot_name::text, database::text, pg_catalog.pg_wal_lsn_diff(confirmed_flush_lsn, '0/0')::bigint,
       confirmed_flush_lsn IS NOT NULL AND restart_lsn IS NOT NULL AND later ->> 'wal_status' IS DISTINCT FROM 'lost'
           AND later ->> 'conflicting' IS DISTINCT FROM 'true',
       later ->> 'failover' IS NOT DISTINCT FROM 'true', later ->> 'synced' IS NOT DISTINCT FROM 'true'
FROM pg_catalog.pg_replication_slots AS s, pg_catalog.to_jsonb(s) AS later
WHERE slot_type = 'logical' AND NOT temporary AND slot_name !~ '{SHORT_LIVED}'
"""  # noqa: S608


class LogicalSlot(NamedTuple):
    """``confirmed`` is a WAL position in bytes. A slot is not usable while it is created, or once it is invalidated.

    Patroni ignores a slot with ``failover``. On a replica, ``synced`` marks PostgreSQL's own copy of such a slot.
    """

    name: str
    database: str
    confirmed: int | None
    is_usable: bool
    failover: bool
    synced: bool

    def has_reached(self, position: int | None) -> bool:
        return self.is_usable and (self.confirmed or 0) >= (position or 0)


def by_name(rows: Iterable[tuple[Any, ...]]) -> dict[str, LogicalSlot]:
    """Convert the result of :data:`QUERY`."""
    return {row[0]: LogicalSlot(*row) for row in rows}


class Mark(StrEnum):
    DECLARED = "pgherd.declared"
    """Patroni's configuration has had the slot, so it ends when it leaves that."""
    OF_PRIMARY = "pgherd.of-primary"
    """The slot belongs to whichever member is the primary. On a replica, nothing advances it."""

    def is_on(self, data: Path, slot: str) -> bool:
        return (data / DIRECTORY / slot / self).exists()

    def put_on(self, data: Path, slot: str) -> None:
        """Mark the slot if it exists. Raises OSError."""
        if not self.is_on(data, slot):
            with contextlib.suppress(FileNotFoundError):
                (data / DIRECTORY / slot / self).touch(mode=0o600)
