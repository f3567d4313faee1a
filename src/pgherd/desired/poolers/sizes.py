"""The sizes of a pooler's pools, and the server connections that they can add up to."""

from __future__ import annotations

from dataclasses import dataclass

from pgherd.desired.context import Context
from pgherd.desired.poolers.settings import pooler_instances, pooler_section

_DEFAULT_CONNECTIONS = 60


@dataclass(frozen=True)
class PodSizes:
    """Server connections of one pod: to one database, in the pool of one of its roles, and in that pool's reserve."""

    database: int
    pool: int
    reserve: int


@dataclass(frozen=True)
class Demand:
    """The most server connections of all pods of a pooler: to one database, and of one role in it.

    ``has_parameters`` is true if ``spec.connectionPooler.parameters`` overrides a size.
    """

    of_database: int
    of_role: int
    pods: int
    has_parameters: bool


def pod_sizes(ctx: Context) -> PodSizes:
    """Return one pod's share of ``maxDBConnections``.

    Sidecars also divide by the pooler's instance count. Using the member count would recreate all pods on scaling.
    """
    total = pooler_section(ctx).max_db_connections
    if total is None:
        total = ctx.config.connection_pooler.connection_pooler_max_db_connections
    share = max(0, _DEFAULT_CONNECTIONS if total is None else total) // pooler_instances(ctx)
    return PodSizes(database=share, pool=share // 2, reserve=share // 4)


def demand(ctx: Context) -> Demand:
    """Return the demand with one PgBouncer process in each pod. To PgBouncer, a limit of 0 is none."""
    sizes, pods = pod_sizes(ctx), pooler_instances(ctx)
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
