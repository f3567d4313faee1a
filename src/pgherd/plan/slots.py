"""Compares the primary's replication slots with the manifest, for the status and for the steps that lose slots.

Patroni keeps only the slots of its configuration. It copies no other slot to a replica, and drops one that is inactive
when PostgreSQL starts or the members change. The consumer of a logical slot then misses changes.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from pgherd.api.conditions import ConditionType, Reason
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.streams.slots import DesiredSlot, desired_slots, is_of_member
from pgherd.facts.members import PatroniCluster
from pgherd.facts.observed import NOT_ASKED, Observed
from pgherd.facts.replication import Replication
from pgherd.facts.unknown import Unknown
from pgherd.plan.operations.steps import ForOperation
from pgherd.plan.plan import DerivedCondition
from pgherd.plan.steps import RecreatePod, RestartMember, Step, Switchover
from pgjobs.inspection import LOST_SLOTS

SHOWN = 10
"""Maximum number of slots in one message."""


def undeclared_slots(observed: Observed) -> tuple[str, ...]:
    """Return the logical slots that clients have created, and that nothing carries to the next primary."""
    found, manifest = observed.replication, observed.manifest
    if not isinstance(found, Replication) or not isinstance(manifest, Postgresql):
        return ()
    kept = {*(slot.name for slot in desired_slots(manifest)), *(_dynamic(observed).get("slots") or {})}
    return tuple(
        sorted(name for name, slot in found.slots.items() if slot.plugin and not slot.synchronized and name not in kept)
    )


def naming_lost_slots(observed: Observed, step: Step) -> Step:
    """Return the step with a warning in its description, if it loses slots of clients."""
    if isinstance(step, ForOperation):
        return replace(step, step=naming_lost_slots(observed, step.step))
    loses = isinstance(step, Switchover) or (isinstance(step, RestartMember | RecreatePod) and step.primary)
    if not loses or not (names := undeclared_slots(observed)):
        return step
    return replace(step, side_effect=f", which loses {_named(names)} (not in spec.patroni.slots)")


def slot_conditions(observed: Observed) -> Sequence[DerivedCondition]:
    """Return the condition ``ReplicationSlots``; none if the manifest asks for no slot and no client has one."""
    kind, found, manifest = ConditionType.REPLICATION_SLOTS, observed.replication, observed.manifest
    if found is NOT_ASKED or not isinstance(manifest, Postgresql):
        return ()
    # A member has no slot for itself.
    desired = [slot for slot in desired_slots(manifest) if slot.fault or not is_of_member(manifest, slot.name)]
    if isinstance(found, Unknown):
        return (DerivedCondition(kind, None, Reason.UNKNOWN, f"slots are not read: {found.reason}"),) if desired else ()
    absent = {slot: _obstacle(observed, found, slot) for slot in desired if not _exists(found, slot)}
    problems = [obstacle for obstacle in absent.values() if obstacle]
    losses = _losses(observed, desired)
    reason = Reason.SLOT_MISSING if problems else Reason.SLOT_LOST if losses else Reason.SLOT_UNDECLARED
    problems = _first([*problems, *losses])
    if names := undeclared_slots(observed):
        problems.append(
            f"a switchover, a failover or a restart loses {_named(names)}, and consumers then miss changes. "
            "To fix: add each to spec.patroni.slots, with type: logical, its database and its plugin"
        )
    unused = _unused_physical_slots(found, manifest)
    if problems:
        return (DerivedCondition(kind, False, reason, "; ".join([*problems, *unused])),)
    if absent:
        paths = ", ".join(_first([slot.path for slot in absent]))
        message = (
            f"Patroni has not created the slots of {paths} yet. If this persists, see pgherd logs {observed.key.name}"
        )
        return (DerivedCondition(kind, None, Reason.SLOT_PENDING, message),)
    good = DerivedCondition(kind, True, Reason.SLOT_UNUSED if unused else Reason.SLOTS_EXIST, "; ".join(unused))
    return (good,) if desired or unused else ()


def _unused_physical_slots(found: Replication, manifest: Postgresql) -> list[str]:
    """Describe them without an alarm, because a standby reads no WAL while it copies its data."""
    declared = {slot.name for slot in desired_slots(manifest)}
    sentences = [
        f"the physical slot {name} keeps WAL that no consumer is reading; see pgherd advise {manifest.name}"
        for name, slot in sorted(found.slots.items())
        if slot.has_unread_wal and not slot.plugin and name not in declared and not is_of_member(manifest, name)
    ]
    return _first(sentences)


def _losses(observed: Observed, desired: Sequence[DesiredSlot]) -> list[str]:
    """Describe the losses that a primary has recorded."""
    recorded = _dynamic(observed).get(LOST_SLOTS)
    return [
        f"{slot.path}: the slot was lost at {recorded[slot.name]}, and a new one lacks the changes that were unread. "
        "To fix: resynchronize its consumer. Then confirm in a database pod with "
        f"patronictl edit-config --force --set {LOST_SLOTS}.{slot.name}=null"
        for slot in desired
        if isinstance(recorded, Mapping) and slot.name in recorded
    ]


def _exists(found: Replication, desired: DesiredSlot) -> bool:
    slot = found.slots.get(desired.name)
    if slot is None or desired.fault is not None:
        return False
    return (slot.database, slot.plugin) == (desired.database, desired.plugin) and not slot.invalidated


def _obstacle(observed: Observed, found: Replication, desired: DesiredSlot) -> str:
    """Return why the slot does not exist as desired; empty if Patroni is only expected to create it."""
    if desired.fault is not None:
        return str(desired.fault)
    dynamic, slot, lacks = _dynamic(observed), found.slots.get(desired.name), f"{desired.path} has no slot"
    if slot is not None and slot.invalidated:
        fix = "resynchronize its consumer, and raise max_slot_wal_keep_size"
        return f"{desired.path}: the slot has lost WAL that its consumer needs. To fix: {fix}"
    if slot is not None:
        return f"{desired.path}: the slot has another database or plugin. Patroni replaces it once it is inactive"
    if (dynamic.get("postgresql") or {}).get("use_slots") is False:
        return f"{lacks}: Patroni's use_slots is off. To fix: patronictl edit-config --set postgresql.use_slots=true"
    if desired.is_stream and desired.name not in (dynamic.get("slots") or {}):
        if "FabricEventStream" not in observed.children:
            return f"{lacks} and no publication: the CRD FabricEventStream is not installed, or may not be read"
        if desired.name not in found.refusals:
            return f"{lacks}: it waits for its publication; the condition Progressing says why"
    return f"{lacks}: {found.refusals[desired.name]}" if desired.name in found.refusals else ""


def _dynamic(observed: Observed) -> Mapping[str, Any]:
    patroni = observed.patroni
    return patroni.dynamic if isinstance(patroni, PatroniCluster) and not isinstance(patroni.dynamic, Unknown) else {}


def _named(names: Sequence[str]) -> str:
    return f"the logical replication slot{'s' if len(names) > 1 else ''} {', '.join(_first(names))}"


def _first(items: Sequence[str]) -> list[str]:
    return [*items[:SHOWN], *([f"and {len(items) - SHOWN} more"] if len(items) > SHOWN else [])]
