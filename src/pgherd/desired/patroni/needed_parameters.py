"""Finds lowered parameters that existing replication slots or prepared transactions still need.

PostgreSQL accepts such a value at a reload, and then does not start. A trial cannot show that, because it has no data.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from pgherd.desired.patroni.server_parameters import amount
from pgherd.desired.patroni.unusable_parameters import PARAMETERS
from pgherd.errors import Fault
from pgjobs.declared import NOTHING, Declared
from pgjobs.image_defaults import IMAGE_PARAMETERS

WAL_LEVEL, SLOTS, PREPARED = "wal_level", "max_replication_slots", "max_prepared_transactions"
DEFAULT_LIMITS = {SLOTS: str(IMAGE_PARAMETERS[SLOTS]), PREPARED: "0"}
_DROP = "drop unused slots with SELECT pg_drop_replication_slot('NAME')"


@dataclass(frozen=True)
class InUse:
    """What a server restores at its start."""

    slots: Sequence[str]
    logical_slots: Sequence[str]
    prepared: int


def is_logical(level: str) -> bool:
    return level.strip().lower() == "logical"


def lowered(present: Mapping[str, str], desired: Mapping[str, str]) -> dict[str, str]:
    """Select the desired values that allow fewer slots or prepared transactions."""
    before = DEFAULT_LIMITS | {name.lower(): value for name, value in present.items()}
    return {name: value for name, value in desired.items() if _is_lower(name.lower(), value, before)}


def still_needed(
    values: Mapping[str, str], used: InUse | None, declared: Declared = NOTHING
) -> Iterator[tuple[str, Fault]]:
    """Yield the lowered parameters that must keep their value. If ``used`` was not read, these are all."""
    for name, value in values.items():
        path, key = f"{PARAMETERS}.{name}", name.lower()
        limit = amount(key, value) or 0
        if used is None:
            problem = "is not lowered until the primary's slots and prepared transactions can be read"
            yield name, Fault(path, problem, "wait, or check them and set the value with patronictl edit-config")
        elif key == WAL_LEVEL and used.logical_slots:
            problem = f"PostgreSQL would not start while logical slots exist ({', '.join(used.logical_slots)})"
            yield name, Fault(path, problem, _removal(used.logical_slots, declared))
        elif key == SLOTS and len(used.slots) > limit:
            problem = f"PostgreSQL would not start with fewer than its {len(used.slots)} slots"
            yield name, Fault(path, f"{problem} ({', '.join(used.slots)})", _removal(used.slots, declared))
        elif key == PREPARED and used.prepared > limit:
            problem = f"PostgreSQL would not start with fewer than its {used.prepared} prepared transactions"
            yield name, Fault(path, problem, "to change it, commit or roll back those in pg_prepared_xacts")


def _removal(slots: Sequence[str], declared: Declared) -> str:
    ways = dict.fromkeys(declared.removal_of_slot(name, _DROP) for name in slots)
    return f"to change it, {', or '.join(ways)}"


def _is_lower(name: str, value: str, before: Mapping[str, str]) -> bool:
    if name == WAL_LEVEL:
        return is_logical(before.get(name, "")) and not is_logical(value)
    return name in DEFAULT_LIMITS and (amount(name, value) or 0) < (amount(name, before[name]) or 0)
