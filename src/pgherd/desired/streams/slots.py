"""All replication slots that a manifest asks for, read as Patroni reads them."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.streams.replication import slot_name
from pgherd.errors import Fault
from pgherd.fields.paths import path_of, shown

NAME = re.compile(r"[a-z0-9_]{1,63}")


@dataclass(frozen=True)
class DesiredSlot:
    """A slot and the field that asks for it. ``database`` and ``plugin`` are empty for a physical slot.

    ``fault`` is set if the manifest alone shows that the slot cannot exist.
    """

    name: str
    path: str
    database: str = ""
    plugin: str = ""
    is_stream: bool = False
    fault: Fault | None = None


def desired_slots(manifest: Postgresql) -> tuple[DesiredSlot, ...]:
    """Return the slots of ``spec.streams`` and ``spec.patroni.slots``. The latter take precedence."""
    slots: dict[str, DesiredSlot] = {}
    streams = manifest.spec.streams or ()
    with_tables = {slot_name(one.database, one.application_id) for one in streams if one.tables}
    for index, stream in enumerate(streams):
        name, path = slot_name(stream.database, stream.application_id), f"spec.streams[{index}]"
        fault = None
        if not NAME.fullmatch(name):
            fix = "use at most 58 lower-case letters, digits and _ in database and applicationId together"
            fault = Fault(path, f"gets no slot: {shown(name)} is not a name of a replication slot", fix)
        elif name not in with_tables:
            fault = Fault(f"{path}.tables", "is empty, so the stream gets no publication and no slot", "name a table")
        fault = fault or _logical_fault(manifest, name, path)
        slots.setdefault(name, DesiredSlot(name, path, stream.database, "pgoutput", is_stream=True, fault=fault))
    declared = (manifest.spec.patroni.slots if manifest.spec.patroni else None) or {}
    slots |= {name: _declared(manifest, name, properties) for name, properties in declared.items()}
    return tuple(slots.values())


def _declared(manifest: Postgresql, name: str, properties: Mapping[str, str]) -> DesiredSlot:
    path = path_of(("spec", "patroni", "slots", name))
    database, plugin = properties.get("database", ""), properties.get("plugin", "")
    kind = properties.get("type", "logical" if database and plugin else "physical")
    if not NAME.fullmatch(name):
        fix = "use lower-case letters, digits and _"
        return DesiredSlot(
            name, path, fault=Fault(path, "is not a name of a replication slot, and is not created", fix)
        )
    if kind == "physical":
        return DesiredSlot(name, path)
    if kind != "logical":
        fault = Fault(
            f"{path}.type", "is unknown, so the slot is not created", "write logical or physical", shown(kind)
        )
        return DesiredSlot(name, path, fault=fault)
    if not (database and plugin):
        return DesiredSlot(name, path, fault=Fault(path, "is not created", "a logical slot needs database and plugin"))
    return DesiredSlot(name, path, database, plugin, fault=_logical_fault(manifest, name, path))


def is_of_member(manifest: Postgresql, name: str) -> bool:
    """True if Patroni gives this name to the physical slot of a member."""
    return bool(re.fullmatch(rf"{re.escape(manifest.name.replace('-', '_'))}_\d+", name))


def _logical_fault(manifest: Postgresql, name: str, path: str) -> Fault | None:
    if is_of_member(manifest, name):
        return Fault(path, "is not created: Patroni uses this name for the slot of a member", "choose another name")
    return None
