"""Keeps the logical slots of clients on the primary, drops what is left of them on a replica, and reports the copies.

Patroni drops each slot that its configuration lacks. Its setting ``ignore_slots`` would also keep a slot that has left
the configuration, and that of a previous primary. The latter retains WAL, blocks PostgreSQL's own synchronization, and
returns at an old position after the next switchover.

Invariant: a replica drops a client's slot only while another member runs as the primary.
"""

from __future__ import annotations

import logging
import re
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from patroni import global_config
from patroni.postgresql.misc import PostgresqlRole, PostgresqlState

from pgherd_instance.patroni.slots.slot_handover import HANDOVER
from pgherd_instance.postgres import logical_slots
from pgherd_instance.postgres.logical_slots import WAL_HOLD, LogicalSlot, Mark
from pgherd_instance.system.patching import Original, wrap
from pgjobs.slots import CLIENT_SLOTS, CURRENT, SHORT_LIVED, TAG

logger = logging.getLogger(__name__)

CATCHES_UP_WITHIN = 90.0
"""Seconds in which a copy must reach a position of the primary's slot. PostgreSQL's own worker naps for up to 30."""
_SETTINGS = """
SELECT pg_catalog.current_setting('wal_level') = 'logical', pg_catalog.pg_is_in_recovery(),
       pg_catalog.current_setting('sync_replication_slots', true) IS NOT DISTINCT FROM 'on'
"""
_FIRST_FILES = """
SELECT slot_name::text, pg_catalog.upper(pg_catalog.lpad(pg_catalog.to_hex(start >> 32), 8, '0')
    || pg_catalog.lpad(pg_catalog.to_hex((start & 4294967295) / size), 8, '0'))
FROM pg_catalog.pg_replication_slots, CAST(pg_catalog.pg_wal_lsn_diff(restart_lsn, '0/0') AS bigint) AS start,
    pg_catalog.pg_size_bytes(pg_catalog.current_setting('wal_segment_size')) AS size
WHERE slot_type = 'logical' AND restart_lsn IS NOT NULL
"""
"""The name of the first WAL file that each logical slot needs, without its timeline."""


class ClientSlots:
    def __init__(self) -> None:
        self.of_primary: Mapping[str, LogicalSlot] | None = None
        """The slots that the last cycle has read; None unless this member runs as the primary."""
        self.current: list[str] = []
        """The copies that the last cycle has found current; empty unless this member runs as a replica."""
        self._is_logical = False
        self._unmarked: set[str] = set()
        """Declared slots. Patroni may be copying one, so that it cannot be marked yet."""
        self._goals: dict[str, tuple[int, float]] = {}
        """Name of a slot → a position that the primary has published, and when this member first lacked it."""
        self._copied_again: set[str] = set()
        """Declared slots that lacked their WAL. One attempt is enough, because the primary may lack it too."""

    def tags(self, _ha: Any) -> dict[str, Any]:
        return {TAG: {CURRENT: self.current}} if self._is_logical else {}

    def keep(self, ignores: Original, handler: Any, cluster: Any, name: str) -> bool:
        """Make Patroni ignore the slots of clients."""
        is_clients = handler._replication_slots[name]["type"] == "logical" and not re.search(SHORT_LIVED, name)
        if is_clients and not self._was_declared(Path(handler._postgresql.data_dir), name):
            return True
        return (name == WAL_HOLD and HANDOVER.is_running) or bool(ignores(handler, cluster, name))

    def add_positions(self, positions: Original, server: Any) -> dict[str, int]:
        """Also publish the positions of the slots with ``failover``, by which the replicas judge their copies."""
        slots = (self.of_primary or {}).values()
        return {
            **{slot.name: slot.confirmed for slot in slots if slot.failover and slot.is_usable and slot.confirmed},
            **positions(server),
        }

    def watch(self, ha: Any) -> None:
        """Runs after each cycle of Patroni, and raises nothing. The API's threads see the last result meanwhile."""
        published = self.tags(ha)
        try:
            self._unmarked |= set(global_config.permanent_slots)
            if ha.cluster and ha.cluster.config and ha.state_handler.state == PostgresqlState.RUNNING:
                self._watch(ha, Path(ha.state_handler.data_dir))
            else:
                self.of_primary, self.current = None, []
        except Exception as error:
            self.of_primary, self.current = None, []
            logger.warning("cannot check the logical replication slots: %s", error)
        else:
            if self.current and self.tags(ha) != published:
                ha.wakeup()

    def _watch(self, ha: Any, data: Path) -> None:
        server = ha.state_handler
        ((self._is_logical, is_replica, synchronizes),) = server.query(_SETTINGS, retry=False)
        is_read = self._is_logical or any(ha.cluster.config.data.get(key) for key in ("slots", CLIENT_SLOTS))
        slots = logical_slots.by_name(server.query(logical_slots.QUERY, retry=False) if is_read else ())
        declared = set(global_config.permanent_slots)
        if is_replica:
            without_wal = _without_wal(server, data) if slots else set()
            current = self._current_copies(slots, ha.cluster.slots, declared, synchronizes=synchronizes)
            self.of_primary, self.current = None, [name for name in current if name not in without_wal]
            if (again := without_wal & declared - self._copied_again) and not ha.is_paused():
                self._copied_again |= again
                HANDOVER.copy_declared(ha, again)
        else:
            is_leading = ha.is_leader() and server.role == PostgresqlRole.PRIMARY
            self.of_primary, self.current = slots if is_leading else None, []
        if ha._async_executor.busy:
            return
        for name in self._unmarked & slots.keys():
            Mark.DECLARED.put_on(data, name)
        self._unmarked = declared
        unmanaged = [slot for slot in slots.values() if slot.failover or slot.name not in declared]
        if not is_replica:
            for slot in unmanaged:
                Mark.OF_PRIMARY.put_on(data, slot.name)
        elif not ha.is_paused() and not HANDOVER.is_running:
            _drop_stale(ha, data, [slot.name for slot in unmanaged if not slot.synced])

    def _was_declared(self, data: Path, name: str) -> bool:
        return name in global_config.permanent_slots or name in self._unmarked or Mark.DECLARED.is_on(data, name)

    def _current_copies(
        self, slots: Mapping[str, LogicalSlot], positions: Mapping[str, int], declared: set[str], *, synchronizes: bool
    ) -> list[str]:
        """Return the copies that Patroni or PostgreSQL advances, and that have kept up with the primary."""
        now, current = time.monotonic(), []
        self._goals = {name: goal for name, goal in self._goals.items() if name in slots}
        for name, slot in sorted(slots.items()):
            if name not in self._goals or slot.has_reached(self._goals[name][0]):
                self._goals[name] = positions.get(name) or 0, now
            is_advanced = slot.synced and synchronizes if slot.failover else name in declared
            if is_advanced and slot.is_usable and now < self._goals[name][1] + CATCHES_UP_WITHIN:
                current.append(name)
        return current


def missing_copies(ha: Any) -> list[str]:
    """Return the last leader's slots that this replica is set to copy, and could not serve after a promotion.

    Raises OSError and the errors of Patroni's queries.
    """
    server, cluster = ha.state_handler, ha.cluster
    declared = {name for name, slot in global_config.permanent_slots.items() if slot and slot.get("plugin")}
    of_clients = set(cluster.config.data.get(CLIENT_SLOTS) or ()) if cluster.config else set()
    # A rollback clears the leader's position. The positions of the slots then belong to the abandoned data.
    existing = {name for name, position in cluster.slots.items() if position and cluster.status.last_lsn}
    if ha.is_standby_cluster() or not existing & (declared | of_clients):
        return []
    ((_, _, synchronizes),) = server.query(_SETTINGS, retry=False)
    expected = existing & (declared | of_clients if synchronizes else declared)
    slots = logical_slots.by_name(server.query(logical_slots.QUERY, retry=False))
    usable = {name for name, slot in slots.items() if slot.is_usable} - _without_wal(server, Path(server.data_dir))
    return sorted(expected - usable)


def _without_wal(server: Any, data: Path) -> set[str]:
    """Return the slots whose first WAL file is missing. PostgreSQL still calls such a copy reserved."""
    files = {file.name[8:] for file in (data / "pg_wal").iterdir()}
    return {name for name, file in server.query(_FIRST_FILES, retry=False) if file not in files}


def _drop_stale(ha: Any, data: Path, names: list[str]) -> None:
    """Drop the slots that belong to the primary. A client may also have created a slot on this replica."""
    recorded = ha.cluster.config.data.get(CLIENT_SLOTS) or ()
    stale = [name for name in names if name in recorded or Mark.OF_PRIMARY.is_on(data, name)]
    if stale and (ha.is_standby_cluster() or _has_other_primary(ha)):
        for name in stale:
            ha.state_handler.slots_handler._drop_replication_slot(name)


def _has_other_primary(ha: Any) -> bool:
    """A primary that is stopping for a switchover still has the lock, but is no longer running."""
    if ha.cluster.is_unlocked() or ha.cluster.leader.name == ha.state_handler.name:
        return False
    status = ha.fetch_node_status(ha.cluster.leader.member)
    return status.in_recovery is False and status.data.get("state") == PostgresqlState.RUNNING


SLOTS = ClientSlots()


def install() -> None:
    wrap("patroni.postgresql.Postgresql.slots", SLOTS.add_positions)
