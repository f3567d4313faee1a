"""The sizes of a pooler's pools, and the server connections that they can add up to."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from pgherd.desired.context import Context
from pgherd.desired.patroni.tuned_parameters import whole_amount
from pgherd.desired.poolers.settings import has_earlier_defaults, pool_mode, pooler_instances, pooler_section

_DEFAULT_CONNECTIONS = 60
_LEAST_OF_IMAGE = 100
"""The image derives ``max_connections`` from the memory at the cluster's creation, and never gives less than this."""
_MAX_CLIENTS = 10000


@dataclass(frozen=True)
class PodSizes:
    """Server connections of one pod: to one database, in the pool of one of its roles, and in that pool's reserve."""

    database: int
    pool: int
    reserve: int

    @property
    def variables(self) -> dict[str, str]:
        """The container's variables, in the order of the Zalando operator."""
        return {
            "CONNECTION_POOLER_DEFAULT_SIZE": str(self.pool),
            "CONNECTION_POOLER_MIN_SIZE": str(self.pool // 2),
            "CONNECTION_POOLER_RESERVE_SIZE": str(self.reserve),
            "CONNECTION_POOLER_MAX_CLIENT_CONN": str(_MAX_CLIENTS),
            "CONNECTION_POOLER_MAX_DB_CONN": str(self.database),
        }


@dataclass(frozen=True)
class Demand:
    """The most server connections of all pods of a pooler: to one database, and of one role in it.

    ``has_parameters`` is true if ``spec.connectionPooler.parameters`` overrides a size.
    """

    of_database: int
    of_role: int
    pods: int
    has_parameters: bool


def pod_sizes(ctx: Context, running: Mapping[str, object] | None = None) -> PodSizes:
    """Return one pod's share of ``maxDBConnections``. ``running`` are the server's parameters, if they are known.

    Sidecars also divide by the pooler's instance count. Using the member count would recreate all pods on scaling.
    """
    if follows_server(ctx):
        allowed = server_limit(ctx, {"max_connections": _LEAST_OF_IMAGE, **(running or {})})
        share = max(1, (allowed - allowed // 10) // pooler_instances(ctx))
    else:
        own = pooler_section(ctx).max_db_connections
        share = max(0, _option(ctx) if own is None else own) // pooler_instances(ctx)
    if _holds_whole_pools(ctx):
        return PodSizes(database=share, pool=share, reserve=0)
    return PodSizes(database=share, pool=share // 2, reserve=share // 4)


def follows_server(ctx: Context) -> bool:
    """True if the pools may take what the server allows, except a tenth for password lookups and direct clients.

    The option's default is no choice, because charts write it into configurations.
    """
    is_chosen = pooler_section(ctx).max_db_connections is not None or _option(ctx) != _DEFAULT_CONNECTIONS
    return _holds_whole_pools(ctx) and not is_chosen


def server_limit(ctx: Context, running: Mapping[str, object]) -> int:
    """Return the connections that ordinary roles can have, or 0 if ``max_connections`` is unknown."""
    written = {"superuser_reserved_connections": 3, **running, **(ctx.postgresql.spec.postgresql.parameters or {})}
    values = {name.lower(): str(value) for name, value in written.items()}
    reserved = whole_amount(values, "superuser_reserved_connections") + whole_amount(values, "reserved_connections")
    return max(0, whole_amount(values, "max_connections") - reserved)


def _holds_whole_pools(ctx: Context) -> bool:
    """In session mode, one role needs a server connection for each connection in its application's pool."""
    return pool_mode(ctx) == "session" and not has_earlier_defaults(ctx)


def _option(ctx: Context) -> int:
    return ctx.config.connection_pooler.connection_pooler_max_db_connections


def demand(ctx: Context, running: Mapping[str, object]) -> Demand:
    """Return the demand with one PgBouncer process in each pod. To PgBouncer, a limit of 0 is none."""
    sizes, pods = pod_sizes(ctx, running), pooler_instances(ctx)
    derived = {
        "max_db_connections": sizes.database,
        "default_pool_size": max(1, sizes.pool),
        "reserve_pool_size": sizes.reserve,
        "max_user_connections": 0,
    }
    parameters = pooler_section(ctx).parameters or {}
    own = {name: int(value) for name, value in parameters.items() if name in derived and value.isdecimal()}
    values = derived | own
    pool = values["default_pool_size"] + values["reserve_pool_size"]
    of_role = min(filter(None, (pool, values["max_db_connections"], values["max_user_connections"])), default=0)
    return Demand(pods * (values["max_db_connections"] or of_role), pods * of_role, pods, bool(own))
