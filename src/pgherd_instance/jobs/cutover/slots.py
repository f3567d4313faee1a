"""Checks logical replication slots before an in-place upgrade.

From version 17 on, ``pg_upgrade`` migrates slots that are fully consumed. It checks this only after the server has
stopped, so we check earlier. Slots of older versions are lost, and their consumers would miss all changes until the
slots are recreated.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import LiteralString

from psycopg import sql

from pgherd_instance.postgres import sessions
from pgherd_instance.postgres.obstacles import Obstacle, in_database
from pgherd_instance.system import lock
from pgjobs.declared import Declared

CARRIED_OVER_FROM = 17
SLOTS = """
SELECT slot_name, database, active, coalesce(pg_catalog.to_jsonb(s) ->> 'wal_status' = 'lost', false)
FROM pg_catalog.pg_replication_slots AS s
WHERE slot_type = 'logical' AND NOT temporary AND NOT pg_catalog.starts_with(slot_name, %s) ORDER BY slot_name
"""
COPY = "SELECT pg_catalog.pg_copy_logical_replication_slot(%s, 'pgherd_upgrade', true, 'test_decoding')"
UNREAD = """
SELECT 1 FROM pg_catalog.pg_logical_slot_peek_changes('pgherd_upgrade', %s, 1, 'skip-empty-xacts', '1') LIMIT 1
"""
PRESENT = "SELECT pg_catalog.pg_current_wal_lsn()"
ADVANCE = "SELECT pg_catalog.pg_replication_slot_advance(%s, %s)"
DROP: LiteralString = "SELECT pg_drop_replication_slot({})"
SKIP: LiteralString = "SELECT pg_replication_slot_advance({}, pg_current_wal_lsn())"


def find(conninfo: str, declared: Declared, source: str) -> Iterator[Obstacle]:
    """Yield the obstacles. Raises psycopg.Error."""
    for slot, database, active, lost in _slots(conninfo):
        drop = declared.removal_of_slot(slot, in_database(database, _statement(DROP, slot)))
        if int(source) < CARRIED_OVER_FROM:
            state = "its consumer is connected" if active else "it is inactive"
            yield Obstacle(
                f"the logical replication slot {slot} would be lost ({state}); PostgreSQL {CARRIED_OVER_FROM} is the "
                "first version whose slots survive an upgrade",
                f"{drop} once its consumer has caught up, and recreate it after the upgrade",
            )
        elif lost:
            yield Obstacle(f"the logical replication slot {slot} has lost WAL that its consumer needs", drop)
        elif not active and not _skip_empty_transactions(conninfo, database, slot):
            yield Obstacle(
                f"the logical replication slot {slot} is inactive and has unconsumed changes",
                f"connect its consumer; or, to discard them, {in_database(database, _statement(SKIP, slot))}",
            )


def skip_empty_transactions(conninfo: str, source: str) -> None:
    """Advance inactive slots past empty transactions. Call this right before the server stops."""
    for slot, database, active, lost in _slots(conninfo) if int(source) >= CARRIED_OVER_FROM else ():
        if not active and not lost:
            _skip_empty_transactions(conninfo, database, slot)


def _slots(conninfo: str) -> list[tuple[str, str, bool, bool]]:
    """Return (name, database, is active, is invalidated) for each logical slot, except those of a logical upgrade."""
    with sessions.connect(conninfo) as server:
        return server.execute(SLOTS, (lock.SLOTS,)).fetchall()


def _skip_empty_transactions(conninfo: str, database: str, slot: str) -> bool:
    """Advance a slot past empty transactions, such as autovacuum's, which ``pg_upgrade`` counts as unconsumed.

    If the slot has a real change, return False without advancing. The check uses a temporary copy of the slot, so the
    consumer loses nothing.
    """
    with sessions.connect(conninfo, database) as server:
        current = sessions.value(server, PRESENT)
        server.execute(COPY, (slot,))
        if sessions.value(server, UNREAD, current):
            return False
        server.execute(ADVANCE, (slot, current))
        return True


def _statement(text: LiteralString, slot: str) -> str:
    return sql.SQL(text).format(sql.Literal(slot)).as_string()
