"""The prepared schemas that a role reaches through its memberships.

PostgreSQL passes privileges on to members, but not settings. Without these schemas in its search path, a member could
use the tables of a prepared database, but would not find them.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from pgherd.desired.context import Context
from pgherd.desired.databases.prepared import prepared_databases, roles_of
from pgherd.desired.databases.roles import ACTS_AS, DesiredRoles

OWN_PATH = "pgherd.search_path"
"""Setting of a role in one database: the search path that pgherd gave it there. Any other path is the user's."""


@dataclass(frozen=True)
class SharedSchemas:
    """What one role shares in one database. ``model`` is the prepared role that it acts as, if any."""

    schemas: tuple[str, ...] = ()
    model: str = ""


def shared_schemas(ctx: Context, roles: DesiredRoles) -> Mapping[tuple[str, str], SharedSchemas]:
    """Return the shared schemas by role and database. A rotated login has no entry, because it follows its role."""
    members: dict[str, list[str]] = {}
    for role in roles.roles.values():
        for group in () if role.like else role.member_of:
            members.setdefault(group, []).append(role.name)

    shared: dict[tuple[str, str], SharedSchemas] = {}
    for database in prepared_databases(ctx).databases:
        for prepared in roles_of(database):
            for member in _all_members(prepared.name, members):
                known = shared.get((member, database.name), SharedSchemas())
                known = replace(known, schemas=tuple(dict.fromkeys((*known.schemas, *prepared.path))))
                is_model = roles.roles[member].settings.get(ACTS_AS) == prepared.name
                shared[member, database.name] = replace(known, model=prepared.name) if is_model else known
    return shared


def _all_members(group: str, members: Mapping[str, Sequence[str]]) -> Iterator[str]:
    """Yield the direct and indirect members."""
    seen, waiting = {group}, [group]
    while waiting:
        for member in members.get(waiting.pop(), ()):
            if member not in seen:
                seen.add(member)
                waiting.append(member)
                yield member
