"""Warnings about replication slots that will not be created.

A running server may have what the manifest lacks, such as a database or an earlier ``wal_level``. So those warnings end
once a server runs, and the condition ``ReplicationSlots`` reports what it really has.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.context import Context
from pgherd.desired.databases.prepared import prepared_databases
from pgherd.desired.patroni.server_parameters import amount
from pgherd.desired.replicas import replica_count
from pgherd.desired.streams.slots import DesiredSlot, desired_slots, is_of_member
from pgherd.errors import Fault
from pgherd.fields.paths import shown
from pgjobs.image_defaults import IMAGE_PARAMETERS

REASON = "SlotIgnored"
LIMIT, LEAST = "max_replication_slots", 4


def slots(ctx: Context) -> Iterator[FieldWarning]:
    desired = desired_slots(ctx.postgresql)
    databases = _databases(ctx) if desired else set()
    for slot in desired:
        if slot.is_stream and slot.database not in databases:
            continue  # the warning on the stream's database comes first
        if slot.fault is not None:
            yield FieldWarning(REASON, slot.fault, skips=not slot.is_stream)
        elif fault := _without_effect(ctx, slot):
            yield FieldWarning(REASON, fault)
    if desired and not ctx.server_version:
        usable = [slot for slot in desired if slot.fault is None]
        yield from (FieldWarning(REASON, fault) for fault in _prerequisites(ctx, usable))


def _databases(ctx: Context) -> set[str]:
    return {*(ctx.postgresql.spec.databases or {}), *(one.name for one in prepared_databases(ctx).databases)}


def _without_effect(ctx: Context, slot: DesiredSlot) -> Fault | None:
    if slot.plugin and ctx.is_standby:
        return Fault(slot.path, "gets no logical slot until the standby cluster is promoted")
    if slot.is_stream and ctx.config.debug.enable_database_access is False:
        return Fault(slot.path, "gets no publication and no slot", "turn the option enable_database_access on")
    patroni = ctx.postgresql.spec.patroni
    written = ((patroni.slots if patroni else None) or {}).get(slot.name, {})
    if not slot.plugin and written.keys() & {"database", "plugin"}:
        return Fault(slot.path, "is a physical slot", "for a logical one, write type: logical, database and plugin")
    return None


def _prerequisites(ctx: Context, desired: Sequence[DesiredSlot]) -> Iterator[Fault]:
    spec = ctx.postgresql.spec
    parameters = spec.postgresql.parameters or {}
    is_logical = bool(spec.streams) or parameters.get("wal_level", "").strip().lower() == "logical"
    databases = {"postgres", *_databases(ctx)}
    for slot in (slot for slot in desired if slot.plugin and not slot.is_stream):
        if not is_logical:
            fix = "set spec.postgresql.parameters.wal_level to logical"
            yield Fault(slot.path, "is not created unless wal_level is logical", fix)
        if slot.database not in databases:
            problem = "is no database of this manifest, and the slot is not created until it exists"
            yield Fault(f"{slot.path}.database", problem, "add it to spec.databases", shown(slot.database))
    written = amount(LIMIT, parameters[LIMIT]) if LIMIT in parameters else None
    limit = int(written if written is not None and written >= LEAST else IMAGE_PARAMETERS[LIMIT])
    others = sum(not is_of_member(ctx.postgresql, slot.name) for slot in desired)
    if (needed := others + max(replica_count(ctx) - 1, 0)) > limit:
        problem = f"allows {limit} slots, but the replicas, spec.patroni.slots and spec.streams need {needed}"
        yield Fault(f"spec.postgresql.parameters.{LIMIT}", problem, f"set it to at least {needed}")
