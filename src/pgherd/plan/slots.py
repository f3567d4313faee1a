"""Compares the replication slots with the manifest, for the status and for the steps that concern slots of clients.

Patroni copies a declared slot to the replicas, and PostgreSQL can copy one with ``failover``. Only a replica's own
report proves that it has such a copy. Any other logical slot is copied only before a switchover. Spilo and earlier
images drop it at a switchover or a restart.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from pgherd.api.conditions import ConditionType, Reason
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.streams.slots import DesiredSlot, desired_slots, is_of_member
from pgherd.facts.databases.replication import Replication, Slot
from pgherd.facts.instances import Instance
from pgherd.facts.members import PatroniCluster
from pgherd.facts.observed import NOT_ASKED, Observed
from pgherd.facts.unknown import Unknown
from pgherd.plan.plan import DerivedCondition
from pgjobs.slots import CLIENT_SLOTS, CURRENT, LOST, LOST_SLOTS, PRESENT, TAG, WAITS_FOR_SLOTS

SHOWN = 10
"""Maximum number of slots in one message."""
_SYNCHRONIZE = "turn on sync_replication_slots and hot_standby_feedback in spec.postgresql.parameters"


def slots_to_copy(observed: Observed) -> Sequence[str]:
    """Return the logical slots that Patroni does not copy. If the primary was not read, its own record counts."""
    found = observed.replication
    if not isinstance(found, Replication):
        return sorted(name for name, state in _record(observed, CLIENT_SLOTS).items() if state == PRESENT)
    declared = _declared(observed)
    slots = ((name, slot) for name, slot in found.slots.items() if slot.plugin and not slot.invalidated)
    return sorted(name for name, slot in slots if slot.failover or name not in declared)


def slots_needed_by(observed: Observed, candidate: str) -> Sequence[str]:
    """Return the slots that the next primary may lack: those of clients, and declared ones that it has not reported."""
    declared = {name for name, slot in _record(observed, "slots").items() if slot and slot.get("plugin")}
    if isinstance(found := observed.replication, Replication):
        declared &= {name for name, slot in found.slots.items() if not slot.invalidated}
    return sorted({*slots_to_copy(observed), *(declared - _current(observed, candidate))})


def describe_wait_for_slots(observed: Observed) -> str:
    """Say which replica leaves the lead to a member with the logical slots; empty if none does."""
    if not (waiting := _waiting(observed)):
        return ""
    member = min(waiting)
    return (
        f"{member} has no copy of {_named(waiting[member])}, so it waits for the previous primary. "
        "To fix: start that member. If it is gone for good, give up the unread changes: "
        f"pgherd failover {observed.key.name} --to {member}"
    )


def describe_copy(observed: Observed, candidate: str) -> str:
    """Return the end of a sentence about a switchover, if its candidate must copy slots first; otherwise ''."""
    names = _only_on_primary(observed) if _keepers(observed) else ()
    return f", after {candidate} has restarted to copy {_named(names)}" if names else ""


def describe_loss_by_failover(observed: Observed, member: str) -> str:
    """Return the end of a sentence about a failover to the member, if that can lose slots; otherwise ''."""
    names = sorted(set(slots_needed_by(observed, member)) - _current(observed, member))
    return f", which can lose {_named(names)}" if names else ""


def describe_loss_by_stop(observed: Observed) -> str:
    """Return the end of a sentence about a stop of the primary, if its image then drops slots; otherwise ''."""
    is_kept = observed.leader is not None and observed.leader.name in _keepers(observed)
    names = () if is_kept else _only_on_primary(observed)
    return f", which loses {_named(names)} (not in spec.patroni.slots)" if names else ""


def slot_conditions(observed: Observed, missing_pods: int) -> Sequence[DerivedCondition]:
    """Return the condition ``ReplicationSlots``; none if the manifest asks for no slot and no client has one."""
    kind, found, manifest = ConditionType.REPLICATION_SLOTS, observed.replication, observed.manifest
    waiting = [
        f"{member} has no copy of {_named(names)}. If it takes over, the unread changes are lost"
        for member, names in _waiting(observed).items()
    ]
    has_evidence = found is not NOT_ASKED or waiting or _record(observed, CLIENT_SLOTS)
    if not isinstance(manifest, Postgresql) or not has_evidence:
        return ()
    # A member has no slot for itself.
    desired = [slot for slot in desired_slots(manifest) if slot.fault or not is_of_member(manifest, slot.name)]
    losses = _losses(observed, desired)
    if isinstance(found, Unknown):
        if losses or waiting:
            reason = Reason.SLOT_LOST if losses else Reason.SLOT_NOT_COPIED
            return (DerivedCondition(kind, False, reason, "; ".join(_first([*losses, *waiting]))),)
        copied = {name for one in observed.instances for name in _copies(one) or ()}
        exposed = [name for name in slots_to_copy(observed) if name not in copied]
        message = f"slots are not read: {found.reason}" + (f"; a failover loses {_named(exposed)}" if exposed else "")
        is_due = (desired or exposed) and found is not NOT_ASKED
        return (DerivedCondition(kind, None, Reason.UNKNOWN, message),) if is_due else ()
    absent = {slot: _obstacle(observed, found, slot) for slot in desired if not _exists(found, slot)}
    obstacles = [obstacle for obstacle in absent.values() if obstacle]
    uncopied, unchecked = _uncopied(observed, found, missing_pods)
    unused = _unused_physical_slots(found, manifest)
    notes = [*_at_risk(observed), *unused]
    if problems := _first([*obstacles, *losses, *uncopied]):
        reason = Reason.SLOT_MISSING if obstacles else Reason.SLOT_LOST if losses else Reason.SLOT_NOT_COPIED
        return (DerivedCondition(kind, False, reason, "; ".join([*problems, *notes])),)
    if absent:
        paths = ", ".join(_first([slot.path for slot in absent]))
        message = (
            f"Patroni has not created the slots of {paths} yet. If this persists, see pgherd logs {observed.key.name}"
        )
        return (DerivedCondition(kind, None, Reason.SLOT_PENDING, message),)
    if unchecked:
        message = f"the copies of the slots are not reported by {', '.join(_first(unchecked))}"
        return (DerivedCondition(kind, None, Reason.NOT_CHECKED, "; ".join([message, *notes])),)
    reason = Reason.SLOT_UNUSED if unused else Reason.SLOT_UNDECLARED if notes else Reason.SLOTS_EXIST
    good = DerivedCondition(kind, True, reason, "; ".join(notes))
    return (good,) if desired or unused or slots_to_copy(observed) else ()


def _declared(observed: Observed) -> set[str]:
    manifest = observed.manifest
    desired = desired_slots(manifest) if isinstance(manifest, Postgresql) else ()
    return {*(slot.name for slot in desired), *_record(observed, "slots")}


def _copies(instance: Instance) -> Sequence[str] | None:
    """Return the slots of which the member reports a current copy; None if its image does not report them."""
    tag = instance.member.tags.get(TAG) if instance.member is not None else None
    return tuple(tag.get(CURRENT) or ()) if isinstance(tag, Mapping) else None


def _keepers(observed: Observed) -> set[str]:
    """Return the members whose image keeps and copies the slots of clients."""
    return {one.name for one in observed.instances if _copies(one) is not None}


def _current(observed: Observed, member: str) -> set[str]:
    return {name for one in observed.instances if one.name == member for name in _copies(one) or ()}


def _waiting(observed: Observed) -> dict[str, Sequence[str]]:
    """Return the replicas that leave the lead to others, with all slots that they lack, also those of clients."""
    awaited = {one.name: one.member.tags.get(WAITS_FOR_SLOTS) for one in observed.instances if one.member is not None}
    of_clients = set(slots_to_copy(observed))
    return {
        name: sorted({*slots, *(of_clients - _current(observed, name))}) for name, slots in awaited.items() if slots
    }


def _reports(observed: Observed) -> dict[str, Sequence[str] | None]:
    """Return the current copies of each replica that may lead; None if they are unknown.

    A replica that does not stream yet can be promoted too, but it cannot tell whether its copies are current.
    """
    replicas = (one for one in observed.instances if not one.is_leader and (one.member is None or one.member.may_lead))
    return {one.name: _copies(one) if one.streams else None for one in replicas}


def _only_on_primary(observed: Observed) -> list[str]:
    """Return the slots of clients that nothing is set to copy continuously."""
    found = observed.replication
    slots = found.slots if isinstance(found, Replication) else {}
    return [name for name in slots_to_copy(observed) if name not in slots or not slots[name].synchronized]


def _at_risk(observed: Observed) -> list[str]:
    if not (names := _only_on_primary(observed)):
        return []
    is_kept = observed.leader is not None and _copies(observed.leader) is not None
    events = "a failover" if is_kept else "with this image, a failover, a switchover or a restart"
    found = observed.replication
    has_failover = isinstance(found, Replication) and all(found.slots[name].failover for name in names)
    declare = f"add {'each' if len(names) > 1 else 'it'} to spec.patroni.slots, with its database and its plugin"
    fix = _SYNCHRONIZE if has_failover else declare
    return [f"{events} loses {_named(names)}. To prevent that, {fix}"]


def _uncopied(observed: Observed, found: Replication, missing_pods: int) -> tuple[list[str], list[str]]:
    """Describe the copies that replicas should have and lack. Also return the replicas that do not report theirs."""
    declared = _declared(observed)
    usable = ((name, slot) for name, slot in sorted(found.slots.items()) if slot.plugin and not slot.invalidated)
    expected = {name: slot for name, slot in usable if slot.synchronized or name in declared}
    if not expected:
        return [], []
    reports, sentences = _reports(observed), []
    for name, slot in expected.items():
        if lacking := [member for member, copies in reports.items() if copies is not None and name not in copies]:
            sentences.append(
                f"{_named([name])} has no current copy on {', '.join(lacking)}, so a failover could lose it. "
                f"{_how_it_is_copied(slot)}. If this persists, see pgherd logs {observed.key.name}"
            )
    silent = [member for member, copies in reports.items() if copies is None]
    return sentences, [*silent, "a replica without a pod"] if missing_pods else silent


def _how_it_is_copied(slot: Slot) -> str:
    if slot.synchronized:
        return "PostgreSQL copies it once its consumer reads"
    return f"To fix: {_SYNCHRONIZE}, and let its consumer read" if slot.failover else "Patroni copies it"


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
    """Describe the losses that a primary has recorded, and the invalidated slots of clients."""
    recorded, found = _record(observed, LOST_SLOTS), observed.replication
    of_clients = {name: f"slot {name}" for name, state in _record(observed, CLIENT_SLOTS).items() if state == LOST}
    subjects = of_clients | {slot.name: slot.path for slot in desired}
    sentences = [
        f"{subject}: the slot was lost at {recorded[name]}, together with its unread changes. "
        "To fix: resynchronize its consumer. Then confirm in a database pod with "
        f"patronictl edit-config --force --set {LOST_SLOTS}.{name}=null"
        for name, subject in subjects.items()
        if name in recorded
    ]
    slots, declared = found.slots if isinstance(found, Replication) else {}, _declared(observed)
    return sentences + [
        f"slot {name}: the slot has lost WAL that its consumer needs. To fix: in database {slot.database}, run "
        f"SELECT pg_drop_replication_slot('{name}'), and resynchronize its consumer"
        for name, slot in sorted(slots.items())
        if slot.plugin and slot.invalidated and name not in declared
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


def _record(observed: Observed, key: str) -> Mapping[str, Any]:
    section = _dynamic(observed).get(key)
    return section if isinstance(section, Mapping) else {}


def _named(names: Sequence[str]) -> str:
    return f"the logical replication slot{'s' if len(names) > 1 else ''} {', '.join(_first(names))}"


def _first(items: Sequence[str]) -> list[str]:
    return [*items[:SHOWN], *([f"and {len(items) - SHOWN} more"] if len(items) > SHOWN else [])]
