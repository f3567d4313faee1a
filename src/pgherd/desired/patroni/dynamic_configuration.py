"""Patroni's dynamic configuration: what the operator sends with ``PATCH /config`` (spec objects 3.4).

Invariants:

* The patch is computed from what Patroni reports, so after it was applied the next one is empty.
* Keys that the manifest does not mention are left unchanged.
* A key that only an earlier manifest mentioned goes back to the image's value, when the caller names it in ``dropped``;
  the configuration itself does not show who set a key.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from decimal import Decimal, InvalidOperation
from typing import Any

from pgherd.desired.context import Context
from pgherd.desired.patroni.member_settings import member_settings_change
from pgherd.desired.patroni.spilo_configuration import bootstrap_parameters, failsafe_mode
from pgherd.desired.patroni.standby_section import SECTION, standby_change
from pgherd.desired.patroni.tuned_parameters import tuned_values
from pgherd.desired.streams.replication import stream_slots
from pgherd.facts.members import patroni_major
from pgjobs import writer
from pgjobs.image_defaults import IMAGE_PARAMETERS, IMAGE_SETTINGS

Configuration = Mapping[str, Any]
Patch = dict[str, Any]

_NUMBERS = ("loop_wait", "maximum_lag_on_failover", "retry_timeout", "ttl")
_KEPT = {"wal_level": "logical"}
"""Parameters that are kept when the manifest no longer needs them, because reverting would restart every member."""
_WITHOUT_DEFAULT = frozenset({"max_connections", *_KEPT})
"""Parameters that can have several values if the manifest does not mention them."""
QUORUM, QUORUM_SINCE = "quorum", 4
"""The value of ``synchronous_mode``, and the first major version of Patroni that has it."""
_SYNCHRONOUS = ("synchronous_mode", "synchronous_mode_strict")


@dataclass(frozen=True)
class Keys:
    """Names in the dynamic configuration: top-level settings, slots, parameters."""

    settings: frozenset[str] = frozenset()
    slots: frozenset[str] = frozenset()
    parameters: frozenset[str] = frozenset()

    def __sub__(self, other: Keys) -> Keys:
        return Keys(self.settings - other.settings, self.slots - other.slots, self.parameters - other.parameters)

    def __or__(self, other: Keys) -> Keys:
        return Keys(self.settings | other.settings, self.slots | other.slots, self.parameters | other.parameters)

    def __bool__(self) -> bool:
        return bool(self.settings or self.slots or self.parameters)


NO_KEYS = Keys()


def managed_keys(ctx: Context) -> Keys:
    """Return the keys that the manifest currently manages. The operator's failsafe mode applies regardless."""
    patroni = ctx.postgresql.spec.patroni
    settings = set()
    if patroni is not None:
        settings |= {key for key in _NUMBERS if (getattr(patroni, key) or 0) > 0}
        optional = (*_SYNCHRONOUS, "synchronous_node_count", "failsafe_mode")
        settings |= {key for key in optional if getattr(patroni, key) is not None}
        settings |= {"pg_hba"} if patroni.pg_hba else set()
    settings |= {SECTION} if ctx.postgresql.spec.standby is not None else set()
    return Keys(frozenset(settings), frozenset(_desired_slots(ctx)), frozenset(_desired_parameters(ctx)))


def configuration_patch(ctx: Context, effective: Configuration, dropped: Keys = NO_KEYS) -> Patch:
    """Return what to send to ``PATCH /config``; empty when nothing differs.

    ``effective`` is the answer of ``GET /config``; ``dropped`` are keys that an earlier manifest had and this one has
    not, known from a durable record, never guessed. ``null`` in the patch removes a key.
    """
    patch = _patroni_settings(ctx, effective, dropped.settings) | standby_change(ctx, effective, dropped.settings)
    slots = _slots(ctx, effective, dropped.slots)
    if slots:
        patch["slots"] = slots
    parameters = _parameters(ctx, effective, dropped.parameters)
    section = ({"parameters": parameters} if parameters else {}) | member_settings_change(ctx, effective)
    return patch | ({"postgresql": section} if section else {})


def unsettled_keys(ctx: Context, effective: Configuration, dropped: Keys) -> Keys:
    """Return the ``dropped`` keys that are still in effect."""
    patch = configuration_patch(ctx, effective, dropped)
    parameters = _mapping(_mapping(patch.get("postgresql")).get("parameters"))
    return Keys(
        dropped.settings & patch.keys(),
        dropped.slots & _mapping(patch.get("slots")).keys(),
        dropped.parameters & parameters.keys(),
    )


def undeclared_keys(effective: Configuration, declared: Keys) -> Iterator[str]:
    """Yield the settings and parameters whose values come from neither the manifest nor the image."""
    for key, default in {**IMAGE_SETTINGS, **dict.fromkeys(_SYNCHRONOUS, False)}.items():
        if key not in declared.settings and effective.get(key, default) != default:
            yield key
    for key in ("use_slots", "use_pg_rewind"):
        if _mapping(effective.get("postgresql")).get(key) is False:
            yield f"postgresql.{key}"
    parameters = _current_parameters(effective)
    for name in sorted(parameters.keys() - declared.parameters - _WITHOUT_DEFAULT - {writer.PARAMETER}):
        if name not in IMAGE_PARAMETERS or not same_value(parameters[name], str(IMAGE_PARAMETERS[name])):
            yield f"parameter {name}"


def _patroni_settings(ctx: Context, effective: Configuration, dropped: Collection[str]) -> Patch:
    patch: Patch = {}
    patroni = ctx.postgresql.spec.patroni
    for key in _NUMBERS:
        value = getattr(patroni, key) if patroni is not None else None
        if value is not None and value > 0:
            patch |= _change(key, value, effective)
        elif key in dropped:
            patch |= _change(key, IMAGE_SETTINGS[key], effective)
    lines = patroni.pg_hba if patroni is not None else None
    if lines:
        patch |= _change("pg_hba", list(lines), effective)
    elif "pg_hba" in dropped:
        patch |= _change("pg_hba", None, effective)
    return patch | _synchronous(ctx, effective, dropped) | _change("failsafe_mode", failsafe_mode(ctx), effective)


def _synchronous(ctx: Context, effective: Configuration, dropped: Collection[str]) -> Patch:
    patch: Patch = {}
    patroni = ctx.postgresql.spec.patroni
    for key in _SYNCHRONOUS:
        value = getattr(patroni, key) if patroni is not None else None
        if value == QUORUM and not _knows_quorum(ctx, effective):
            value = True
        if value is None:
            if key in dropped and effective.get(key):
                patch[key] = None
        elif value != (effective.get(key) or False):
            patch[key] = value
    count = patroni.synchronous_node_count if patroni is not None else None
    if count is None:
        # 0 and 1 are the same to Patroni.
        if "synchronous_node_count" in dropped and effective.get("synchronous_node_count") not in (None, 0, 1):
            patch["synchronous_node_count"] = None
    elif count != effective.get("synchronous_node_count", 0):
        patch["synchronous_node_count"] = count
    return patch


def _knows_quorum(ctx: Context, effective: Configuration) -> bool:
    """True if ``quorum`` is safe to set. Patroni 3 reads it as false, so commits would wait for no replica.

    While no member reports its version, the mode from an earlier pass is kept.
    """
    major = patroni_major(ctx.patroni_version)
    return major >= QUORUM_SINCE if major else effective.get("synchronous_mode") is not True


def _change(key: str, value: Any, effective: Configuration) -> Patch:
    """Return the patch for one key. ``None`` removes it."""
    return {} if effective.get(key) == value else {key: value}


def _desired_slots(ctx: Context) -> Mapping[str, Mapping[str, str]]:
    patroni, moved = ctx.postgresql.spec.patroni, ctx.moved_slot
    declared = (patroni.slots or {}) if patroni is not None else {}
    return {
        **{name: {"type": "physical"} for name in moved.kept},
        **stream_slots(ctx),
        **{name: slot for name, slot in declared.items() if name != moved.dropped or name in moved.kept},
    }


def _slots(ctx: Context, effective: Configuration, dropped: Collection[str]) -> Patch:
    slots = _desired_slots(ctx)
    current = _mapping(effective.get("slots"))
    patch: Patch = {}
    for name in sorted(slots):
        properties = current.get(name)
        if properties != slots[name]:
            # Patroni merges patches, so an obsolete property must be removed explicitly.
            gone = dict.fromkeys(_mapping(properties).keys() - slots[name].keys())
            patch[name] = {**gone, **slots[name]}
    return patch | {name: None for name in sorted(dropped) if name in current and name not in slots}


def _desired_parameters(ctx: Context) -> dict[str, str]:
    parameters = bootstrap_parameters(ctx) | tuned_values(ctx)
    return {**parameters, "wal_level": "logical"} if ctx.postgresql.spec.streams else parameters


def _parameters(ctx: Context, effective: Configuration, dropped: frozenset[str]) -> Patch:
    parameters = _desired_parameters(ctx)
    current = _current_parameters(effective)
    patch: Patch = {
        name: value for name, value in parameters.items() if name not in current or not same_value(current[name], value)
    }
    for name in sorted(dropped - parameters.keys()):
        if name in _KEPT and current.get(name) == _KEPT[name]:
            continue
        default = IMAGE_PARAMETERS.get(name)
        if default is None and name in current:
            patch[name] = None
        elif default is not None and (name not in current or not same_value(current[name], str(default))):
            patch[name] = default
    return patch


def _current_parameters(effective: Configuration) -> Mapping[str, Any]:
    return _mapping(_mapping(effective.get("postgresql")).get("parameters"))


def _mapping(value: Any) -> Mapping[str, Any]:
    return value if isinstance(value, Mapping) else {}


def same_value(effective: Any, text: str) -> bool:
    """Compare as PostgreSQL would read it: numbers by value (spec objects Q11), JSON's true as ``on``."""
    if isinstance(effective, bool):
        return text.lower() in (("on", "true", "yes", "1") if effective else ("off", "false", "no", "0"))
    if str(effective) == text:
        return True
    effective_number, number = _number(str(effective)), _number(text)
    return effective_number is not None and effective_number == number


def _number(text: str) -> Decimal | None:
    try:
        number = Decimal(text.strip())
    except InvalidOperation:
        return None
    return number if number.is_finite() else None
