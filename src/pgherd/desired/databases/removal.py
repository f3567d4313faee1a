"""Roles and databases that were removed from the manifest, and the policy for them.

Invariants:

* Only recorded objects can be removed (:mod:`pgherd.facts.databases.declared`), never those created by hand.
* A typo removes nothing. The owner of a listed database is kept, and nothing counts as removed while a section is
  partly invalid.
* A role that a grant or a membership still names loses its flags, including LOGIN, but is not dropped.
"""

from __future__ import annotations

from dataclasses import dataclass

from pgherd.desired.context import Context
from pgherd.desired.databases.prepared import prepared_databases, roles_of
from pgherd.desired.databases.teams import members_of
from pgherd.desired.per_context import per_context
from pgherd.desired.poolers.settings import pooler_user, reserved

KEEP, DISABLE, DROP = "keep", "disable", "drop"
_DEFAULTS = {"roles": DISABLE, "databases": KEEP}


@dataclass(frozen=True)
class Left:
    """``roles`` and ``databases`` that left the manifest and are not to be kept."""

    roles: frozenset[str] = frozenset()
    databases: frozenset[str] = frozenset()


@per_context
def named_roles(ctx: Context) -> frozenset[str]:
    """Every role that the manifest describes."""
    prepared = {role.name for database in prepared_databases(ctx).databases for role in roles_of(database)}
    return frozenset({*(ctx.postgresql.spec.users or {}), *prepared}) - reserved(ctx)


def others_roles(ctx: Context) -> frozenset[str]:
    """Every role that the configuration or a team describes, as far as both are known now."""
    return frozenset(
        {*ctx.infrastructure_roles, *(member.name for member in members_of(ctx.config, ctx.team, ctx.teams))}
    )


@per_context
def named_databases(ctx: Context) -> frozenset[str]:
    """Every database that the manifest describes."""
    prepared = (database.name for database in prepared_databases(ctx).databases)
    return frozenset({*(ctx.postgresql.spec.databases or {}), *prepared})


def assigned_databases(ctx: Context) -> frozenset[str]:
    """The databases that the manifest gives to tenants. They stay in use while they are handed over."""
    tenants = ctx.postgresql.spec.tenants
    return frozenset(tenants.assign or ()) if tenants else frozenset()


def action(ctx: Context, what: str) -> str:
    """``keep``, ``disable`` or ``drop``; ``what`` is ``roles`` or ``databases``."""
    removal = ctx.postgresql.spec.removal
    chosen: str | None = getattr(removal, what) if removal is not None else None
    return chosen or _DEFAULTS[what]


@per_context
def unlisted_roles(ctx: Context) -> frozenset[str]:
    """Return the recorded roles that nothing describes now, unless they are to be kept."""
    if prepared_databases(ctx).faults or action(ctx, "roles") == KEEP:
        return frozenset()
    return ctx.declared.roles.difference(
        named_roles(ctx),
        reserved(ctx),
        others_roles(ctx),
        (ctx.postgresql.spec.databases or {}).values(),
        (pooler_user(ctx), ctx.config.teams_api.team_admin_role),
    )


@per_context
def left(ctx: Context) -> Left:
    """Return the objects that are recorded but no longer in the manifest."""
    if prepared_databases(ctx).faults:
        return Left()
    spec = ctx.postgresql.spec
    mentioned = {
        *(grant.role for grant in spec.grants or ()),
        *(group for options in (spec.user_options or {}).values() for group in options.groups),
        *ctx.config.users.additional_owner_roles,
    }
    system = {"postgres", "template0", "template1"}
    return Left(
        roles=unlisted_roles(ctx) - mentioned,
        databases=ctx.declared.databases - named_databases(ctx) - assigned_databases(ctx) - system
        if action(ctx, "databases") != KEEP
        else frozenset(),
    )
