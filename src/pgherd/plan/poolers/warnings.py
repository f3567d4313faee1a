"""Warns about pools that cannot fit into a limit of the server.

pgherd's pooler image closes idle connections near a limit, so there only the pools of one database must fit. Other
images keep them for minutes, so the pools of all databases must fit together.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.context import Context
from pgherd.desired.poolers.settings import pooler_section, poolers
from pgherd.desired.poolers.sizes import Demand, demand, follows_server, server_limit
from pgherd.errors import Fault
from pgherd.facts.observed import Observed
from pgherd.plan.poolers.settings import running_parameters

REASON = "PoolsDoNotFit"
FIELD = "spec.connectionPooler.maxDBConnections"
_NO_CLIENTS = frozenset({"postgres", "template0", "template1"})


def pooler_warnings(observed: Observed, ctx: Context) -> Iterator[FieldWarning]:
    if not poolers(ctx):
        return
    running = running_parameters(observed)
    asked, tenants = demand(ctx, running), ctx.postgresql.spec.tenants
    if (allowed := server_limit(ctx, running)) and (fault := _of_server(observed, ctx, asked, allowed)):
        yield FieldWarning(REASON, fault)
    if follows_server(ctx):
        return  # a tenant needs a connection for each session, as it would without a pooler
    if tenants is not None and tenants.connection_limit and asked.of_role > tenants.connection_limit:
        problem = f"is less than the {asked.of_role} connections that the pooler can open for one tenant"
        fix = f"raise it, or {_smaller(asked, tenants.connection_limit)}"
        yield FieldWarning(REASON, Fault("spec.tenants.connectionLimit", problem, fix, str(tenants.connection_limit)))


def _of_server(observed: Observed, ctx: Context, asked: Demand, allowed: int) -> Fault | None:
    if asked.of_database > allowed:
        problem = f"lets the pooler open {asked.of_database} connections to a database, but the server allows {allowed}"
        return Fault(FIELD, problem, f"raise max_connections, or {_smaller(asked, allowed)}")
    catalogs = observed.last_catalogs
    databases = len(catalogs.databases.keys() - _NO_CLIENTS) if catalogs is not None else 0
    if databases * asked.of_role > allowed and _keeps_idle_connections(observed, ctx):
        problem = (
            f"applies to each of {databases} databases, and this pooler image keeps idle connections: "
            f"it can hold {databases * asked.of_role}, but the server allows {allowed}"
        )
        fix = f"use pgherd's current pooler image, raise max_connections, or {_smaller(asked, allowed // databases)}"
        return Fault(FIELD, problem, fix)
    return None


def _smaller(asked: Demand, connections: int) -> str:
    if asked.has_parameters:
        return "lower the sizes in spec.connectionPooler.parameters"
    # Each pod needs two, since a pool gets half of them.
    if connections < 2 * asked.pods:
        return "use fewer pooler pods and smaller pools"
    return f"set {FIELD} to at most {connections}"


def _keeps_idle_connections(observed: Observed, ctx: Context) -> bool:
    """The image's name covers the passes in which no gate of ours has answered in time."""
    if observed.gates:
        return not all(gate.closes_idle_connections for gate in observed.gates)
    return "pgherd" not in (pooler_section(ctx).docker_image or ctx.config.connection_pooler.connection_pooler_image)
