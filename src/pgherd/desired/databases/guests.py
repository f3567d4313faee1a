"""The roles that may connect to the databases that are closed to ``PUBLIC``.

A declared role *belongs* to the databases that it owns, that have prepared it or that ``spec.grants`` names for it, and
to those of its groups. A login that belongs to none may connect to each, and so may the roles that run the cluster.

The sections are read as they are written, so a mistake in one entry neither locks its role out nor admits it elsewhere.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from pgherd.desired.context import Context
from pgherd.desired.databases.prepared import ADMINISTRATOR, prepared_databases, roles_of
from pgherd.desired.databases.removal import named_roles
from pgherd.desired.per_context import per_context
from pgherd.desired.poolers.settings import STREAM_ROLE, pooler_user, poolers

MONITOR = "robot_zmon"
"""The image's group for monitoring tools."""


@dataclass(frozen=True)
class Guests:
    """``everywhere`` may connect to each database, and ``by_database`` to their own."""

    everywhere: frozenset[str] = frozenset()
    by_database: Mapping[str, frozenset[str]] = field(default_factory=dict)

    def of(self, database: str) -> frozenset[str]:
        return self.everywhere.union(self.by_database.get(database, ()))


@per_context
def desired_guests(ctx: Context) -> Guests:
    """Return the roles by name. Rotated logins and team members inherit the privilege from their groups."""
    spec, teams = ctx.postgresql.spec, ctx.config.teams_api
    by_database = _belonging(ctx)
    logins = {name for name, flags in (spec.users or {}).items() if "NOLOGIN" not in map(str.upper, flags)}
    everywhere = {
        *(logins & named_roles(ctx)).difference(*by_database.values()),
        *(ADMINISTRATOR, MONITOR, teams.team_admin_role, teams.pam_role_name, ctx.config.users.replication_username),
        *ctx.infrastructure_roles,
        *([pooler_user(ctx)] if poolers(ctx) else ()),
        *([STREAM_ROLE] if spec.streams else ()),
    }
    return Guests(frozenset(everywhere - {""}), by_database)


def _belonging(ctx: Context) -> dict[str, frozenset[str]]:
    """Return the roles that belong to each database."""
    spec = ctx.postgresql.spec
    members: dict[str, list[str]] = {}
    for role, options in (spec.user_options or {}).items():
        for group in options.groups:
            members.setdefault(group, []).append(role)
    ahead = [
        *(spec.databases or {}).items(),
        *((one.name, role.name) for one in prepared_databases(ctx).databases for role in roles_of(one)),
        *((grant.database, grant.role) for grant in spec.grants or ()),
    ]
    found: dict[str, set[str]] = {}
    while ahead:
        database, role = ahead.pop()
        if role not in found.setdefault(database, set()):
            found[database].add(role)
            ahead += ((database, member) for member in members.get(role, ()))
    return {database: frozenset(roles) for database, roles in found.items()}
