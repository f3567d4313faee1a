"""The search path of a prepared role in all databases.

Invariants:

* The order of a path never changes by itself. It determines which table an application finds and where it creates new
  ones, and the Zalando operator's order is random (spec lifecycle W-23). New schemas are appended.
* A path in ``spec.userOptions`` replaces it, and removing that one brings it back. If the path was changed in SQL in
  between, or an earlier release has set it and kept no record, it stays.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from pgherd.desired.databases.roles import DesiredRole
from pgherd.desired.databases.secrets import RoleOrigin
from pgherd.facts.databases.catalogs import SEARCH_PATH, path_text, setting_values

REPLACED_PATH = "pgherd.replaced_search_path"
"""Setting of a prepared role while the manifest lists its path: a :class:`_Record` as JSON."""


class _Record(msgspec.Struct, frozen=True):
    previous: tuple[str, ...]
    listed: tuple[str, ...]


def extends_path(role: DesiredRole) -> bool:
    """True if the role's desired search path is added to its present one, instead of replacing it."""
    return role.origin is RoleOrigin.PREPARED and SEARCH_PATH not in map(str.lower, role.options.settings or ())


def path_settings(role: DesiredRole, present: Mapping[str, str]) -> dict[str, str | None]:
    """Return the desired path and record of a role with these settings, in the order of writing. None is a reset."""
    path, desired = _schemas(present.get(SEARCH_PATH)), _schemas(role.settings[SEARCH_PATH])
    record = _record(present.get(REPLACED_PATH))
    if extends_path(role):
        if role.lists_path and record is not None:
            return {}  # a skipped entry removes nothing
        kept = record.previous if record is not None and record.listed == path else path
        missing = (schema for schema in desired if schema not in kept)
        return {SEARCH_PATH: path_text((*kept, *missing)), REPLACED_PATH: None}
    if record is None and path == desired:
        return {SEARCH_PATH: role.settings[SEARCH_PATH]}
    text = msgspec.json.encode(_Record(path if record is None else record.previous, desired)).decode()
    return {REPLACED_PATH: text, SEARCH_PATH: role.settings[SEARCH_PATH]}


def _schemas(text: str | None) -> tuple[str, ...]:
    return () if text is None else setting_values(SEARCH_PATH, text)


def _record(text: str | None) -> _Record | None:
    """A role can change its own settings, so an invalid record counts as none."""
    try:
        return msgspec.json.decode(text or "", type=_Record)
    except msgspec.DecodeError:
        return None
