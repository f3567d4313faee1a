# ruff: noqa: S608 - only constants of this module are interpolated
"""Finds replication slots that keep WAL for a consumer that no longer reads it.

A slot's ``age`` is that of the WAL file with which its backlog became notable. Every version has that time, and a
restart does not reset it. The file at the slot's position would mislead, because the server may have been idle then.

Invariant: dropping a slot loses changes, so a command is printed only if nothing shows that its consumer still exists.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from msgspec import Struct

from pgdiagnosis.care import Advice
from pgdiagnosis.causes import Fix, set_field
from pgdiagnosis.units import duration, size

LOGICAL_PATIENCE = 3600
PHYSICAL_PATIENCE = 6 * 3600
"""Seconds. A standby fetches no WAL while it copies its data, or replays a backlog after a restart."""
NOTABLE = 64 * 2**20
"""Unread bytes from which a slot matters. An idle server also begins a new WAL file from time to time."""
TRANSFER, UPGRADE = "pgherd_transfer_", "pgherd_upgrade_"
"""Prefixes of the slots of imports and exports, and of logical upgrades."""

# Columns that older versions lack are read from the row's JSON. Patroni saves its configuration in the data directory.
SLOTS = f"""
WITH server AS (
    SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END AS lsn,
        pg_size_bytes(current_setting('wal_segment_size')) AS segment),
files AS MATERIALIZED (SELECT right(name, 16) AS name, modification FROM pg_ls_waldir() WHERE length(name) = 24),
slots AS (
    SELECT s.*, to_jsonb(s) AS newer, (coalesce(confirmed_flush_lsn, restart_lsn) - '0/0')::bigint AS position
    FROM pg_replication_slots AS s WHERE NOT temporary)
SELECT coalesce(json_agg(s ORDER BY name), '[]') FROM (
    SELECT slot_name AS name, coalesce(database, '') AS database, active,
        greatest(0, lsn - restart_lsn)::bigint AS retained, greatest(0, lsn - '0/0' - position)::bigint AS unread,
        (SELECT greatest(0, extract(epoch FROM now() - max(modification)))
            FROM files, (SELECT position + {NOTABLE}) AS notable (lsn) WHERE name = upper(
                lpad(to_hex(lsn >> 32), 8, '0') || lpad(to_hex((lsn & 4294967295) / segment), 8, '0'))) AS age,
        coalesce(newer ->> 'wal_status' = 'lost' OR newer ->> 'invalidation_reason' IS NOT NULL, false) AS lost,
        -- A start of the server also sets this time.
        CASE WHEN (newer ->> 'inactive_since')::timestamptz > pg_postmaster_start_time() + interval '1 min'
            THEN extract(epoch FROM now() - (newer ->> 'inactive_since')::timestamptz) END AS inactive_for,
        EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'walsender' AND datid = datoid
            AND pid NOT IN (SELECT active_pid FROM slots WHERE active)) AS copying,
        EXISTS (SELECT FROM pg_stat_activity
            WHERE starts_with(application_name, '{TRANSFER}') AND (starts_with(slot_name, application_name || '_')
                OR datid = datoid AND slot_name ~ '_sync_')) AS transferring,
        coalesce(pg_read_file('patroni.dynamic.json', 0, 10000000, true)::json -> 'slots' -> slot_name::text
            IS NOT NULL, false) AS permanent
    FROM slots, server WHERE newer ->> 'synced' IS DISTINCT FROM 'true' OR NOT pg_is_in_recovery()) AS s
"""


class Slot(Struct, frozen=True):
    """A row of :data:`SLOTS`. ``database`` is empty for a physical slot. Amounts are in bytes, and times in seconds."""

    name: str
    database: str = ""
    active: bool = False
    retained: int = 0
    unread: int = 0
    """Less than ``retained`` if a long transaction keeps WAL that the consumer has confirmed."""
    age: float = 0
    lost: bool = False
    inactive_for: float | None = None
    """Known from PostgreSQL 17 onwards."""
    copying: bool = False
    """True if a consumer is connected to the database without streaming, as it is during its first copy."""
    transferring: bool = False
    """True if the worker of the slot's import or export is connected."""
    permanent: bool = False
    """True if Patroni's configuration names the slot, so that Patroni would create it again."""

    @property
    def patience(self) -> float:
        return LOGICAL_PATIENCE if self.database else PHYSICAL_PATIENCE

    @property
    def is_stalled(self) -> bool:
        """True if the consumer has been behind for longer than a restart or a failover takes."""
        return not self.lost and self.unread >= NOTABLE and self.age >= self.patience

    @property
    def has_consumer(self) -> bool:
        return self.active or self.copying or (self.inactive_for is not None and self.inactive_for < self.patience)


@dataclass(frozen=True)
class Owners:
    """Who asks for slots. ``streams`` maps a slot to its field, and ``standbys`` to the cluster that reads it."""

    declared: frozenset[str] = frozenset()
    streams: Mapping[str, str] = field(default_factory=dict)
    standbys: Mapping[str, str] = field(default_factory=dict)


def of_consumers(slots: Iterable[Slot], cluster: str) -> list[Slot]:
    """Return the slots that nothing else watches and removes.

    Patroni does so for members and upgrades, a transfer's worker for its own slots, and a subscriber for its copies.
    """
    member = re.compile(rf"{re.escape(cluster.replace('-', '_'))}_\d+")
    return [
        slot
        for slot in slots
        if not (member.fullmatch(slot.name) and not slot.database)
        and not (slot.name.startswith(UPGRADE) or slot.transferring)
        and not (slot.copying and re.search(r"_\d+_sync_\d+", slot.name))
    ]


def on_slots(slots: Iterable[Slot], owners: Owners) -> Iterator[Advice]:
    """Yield advice on the slots from :func:`of_consumers`."""
    for slot in slots:
        named = f"The slot {slot.name}" + (f" of database {slot.database}" if slot.database else "")
        keeps = f"keeps {size(slot.retained)} of WAL"
        if slot.lost:
            sentence = f"{named} has been invalidated, and its consumer cannot continue."
            yield Advice("slots", sentence, _removal(slot, owners, "its consumer must copy its data again"))
        elif slot.is_stalled:
            sentence = f"{named} {keeps}. Its consumer is at least {duration(slot.age)} behind"
            if slot.has_consumer:
                idle = 0 if slot.active or slot.copying else slot.inactive_for
                sign = f"the slot was used {duration(idle)} ago" if idle else "it is connected"
                yield Advice("slots", f"{sentence}, although {sign}.", _repair(slot))
            else:
                cost = "only if its consumer is gone for good: it would miss changes, and must copy its data again"
                yield Advice("slots", f"{sentence}, and is not connected.", _removal(slot, owners, cost))
        elif slot.unread >= NOTABLE and not slot.active and not slot.name.startswith(TRANSFER):
            how = f"remove {path}" if (path := _field(slot, owners)) else "drop the slot"
            note = f"start its consumer, unless it is restarting or making its first copy. If there is none, {how}"
            yield Advice("slots", f"{named} {keeps}, and no consumer is reading it.", Fix("", note))


def _field(slot: Slot, owners: Owners) -> str:
    return f"spec.patroni.slots.{slot.name}" if slot.name in owners.declared else owners.streams.get(slot.name, "")


def _repair(slot: Slot) -> Fix:
    if slot.database:
        return Fix("", "see the consumer's log. If its tables rarely change, turn on its heartbeat")
    return Fix("", "see the log of the standby or the program that reads the slot")


def _removal(slot: Slot, owners: Owners, cost: str) -> Fix:
    if slot.name in owners.standbys:
        return Fix("", f"the standby cluster {owners.standbys[slot.name]} needs this slot; see its status")
    if slot.name in owners.declared:
        return set_field(f"patroni.slots.{slot.name}-", cost)
    if slot.name in owners.streams:
        return Fix("", f"remove {owners.streams[slot.name]} from the manifest; {cost}")
    if slot.permanent:
        return Fix("", f"remove slots.{slot.name} with patronictl edit-config in a member's pod; {cost}")
    if slot.name.startswith(TRANSFER) and not slot.lost:
        return Fix("", f"no import or export is working on it. Resume that, or drop the slot; {cost}")
    return Fix(f"SELECT pg_drop_replication_slot('{slot.name}')", cost, "postgres")
