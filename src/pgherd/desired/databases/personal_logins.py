"""Personal roles requested with ``pgherd login``, whose passwords expire after an hour.

The role is named after the Kubernetes user and contains a colon, so it cannot clash with a manifest role. It is not a
member of ``pam_role_name``, whose members authenticate through PAM instead of a password.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta

from pgherd.desired.context import Context
from pgherd.desired.databases.teams import members_of
from pgherd.facts.objects.logins import PendingLogin

VALID = timedelta(hours=1)
"""Lifetime of the password, counted from the request."""


@dataclass(frozen=True)
class Rights:
    """Privileges of a personal role. ``why`` is shown to the user."""

    superuser: bool
    admin: bool
    why: str


def rights_of(ctx: Context, pending: PendingLogin) -> Rights:
    """Derive privileges from team membership.

    Users who may edit the manifest get a team member's privileges, since they could grant themselves any role.
    """
    for member in members_of(ctx.config, ctx.team, ctx.teams):
        if member.name == pending.user:
            return Rights(member.superuser, not member.superuser, f"a member of team {member.team}")
    if pending.edits:
        why = f"with a team member's rights, because {pending.user} may edit the manifest"
        return Rights(superuser=False, admin=True, why=why)
    return Rights(superuser=False, admin=False, why="in no team: ask for roles that you need")
