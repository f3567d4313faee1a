"""Which connection poolers a cluster has, and with which role they log in (spec objects 9.1)."""

from __future__ import annotations

from pgherd.api.manifest.pooler import ConnectionPooler
from pgherd.desired.context import Context
from pgherd.desired.names import ServiceRole, pooler_name
from pgherd.desired.per_context import per_context
from pgherd.facts.records.inheritance import EarlierDefault

#: Role of the change data capture, a system role when there are streams.
STREAM_ROLE = "fes_user"


def pooler_section(ctx: Context) -> ConnectionPooler:
    """Return ``spec.connectionPooler``, or an empty section."""
    return ctx.postgresql.spec.connection_pooler or ConnectionPooler()


def poolers(ctx: Context) -> tuple[ServiceRole, ...]:
    """Return the roles in front of which a pooler runs."""
    spec = ctx.postgresql.spec
    master = spec.enable_connection_pooler
    if master is None:
        master = spec.connection_pooler is not None
    return tuple(
        role
        for role, needed in ((ServiceRole.MASTER, master), (ServiceRole.REPLICA, spec.enable_replica_connection_pooler))
        if needed
    )


def has_earlier_defaults(ctx: Context) -> bool:
    """True if the clients of this cluster may rely on the pooler as the Zalando operator sets it up."""
    return ctx.inherited.keeps(EarlierDefault.TRANSACTION_POOLING)


def pool_mode(ctx: Context) -> str:
    """Return the mode. Only its manifest gives a new cluster transaction mode, which changes what SQL means.

    The option is no sign of a choice, because API servers and charts write its default into stored configurations.
    """
    unset = ctx.config.connection_pooler.connection_pooler_mode if has_earlier_defaults(ctx) else "session"
    return pooler_section(ctx).mode or unset


def refuses_startup_options(ctx: Context) -> bool:
    """True if a login fails instead of losing a setting."""
    chosen = pooler_section(ctx).startup_options
    return chosen == "refuse" if chosen else not has_earlier_defaults(ctx)


def runs_beside_postgresql(ctx: Context) -> bool:
    """True if the manifest runs PgBouncer as a sidecar of the database pods."""
    return pooler_section(ctx).sidecar is True


def sidecar_poolers(ctx: Context) -> tuple[ServiceRole, ...]:
    """Return the poolers that need a sidecar: those configured as one, and those whose clients still use it."""
    beside = runs_beside_postgresql(ctx)
    return tuple(role for role in poolers(ctx) if beside or pooler_name(ctx, role) in ctx.sidecar_services)


def pooler_instances(ctx: Context) -> int:
    """Number of pods of each pooler, at least one. They share the connections to the database."""
    own = pooler_section(ctx).number_of_instances
    configured = ctx.config.connection_pooler.connection_pooler_number_of_instances
    return max(1, configured or 1) if own is None else max(1, own)


def pooler_user(ctx: Context) -> str:
    """Return the database role of both poolers.

    A reserved name is replaced by the configured one, both for the role and for its Secret. The Zalando operator mixes
    the two (spec api Q18).
    """
    user = pooler_section(ctx).user
    return ctx.config.connection_pooler.connection_pooler_user if not user or user in reserved(ctx) else user


def pooler_user_refused(ctx: Context) -> str | None:
    """The manifest's pooler user when it may not be used."""
    user = pooler_section(ctx).user
    return user if user and user in reserved(ctx) else None


def unknown_users(ctx: Context) -> str:
    """Return the reason why the user list is incomplete. Writing it would lock out the missing users."""
    user = pooler_user(ctx)
    if user in ctx.unusable_secrets:
        return f"the password of its role {user} is not known"
    return ctx.infrastructure_roles_unread


def postgresql_reserves(role: str) -> bool:
    """True if PostgreSQL refuses to create or alter a role of this name."""
    return role.startswith("pg_") or role in ("public", "none")


@per_context
def reserved(ctx: Context) -> frozenset[str]:
    """Role names that a manifest may not claim: protected ones, and those of the system and of PostgreSQL."""
    users = ctx.config.users
    streams = {STREAM_ROLE} if ctx.postgresql.spec.streams else set()
    protected = ctx.config.teams_api.protected_role_names
    impossible = filter(postgresql_reserves, (*(ctx.postgresql.spec.users or ()), *ctx.infrastructure_roles))
    return frozenset({users.super_username, users.replication_username, *protected, *streams, *impossible})
