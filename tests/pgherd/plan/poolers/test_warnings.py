"""Warnings about pools that cannot fit. Each printed fix ends its warning."""

from __future__ import annotations

from typing import Any

from pgherd.facts.databases.catalogs import Catalogs, DatabaseFacts
from pgherd.facts.poolers import GATE, Gate
from pgherd.plan.poolers.warnings import pooler_warnings
from tests.pgherd.plan.worlds import LEADER, make_cluster, seeing

OURS, ZALANDO = "registry.example/pgherd/pooler:1", "registry.example/acid/pgbouncer:master-32"


def warnings(limit: int = 100, gates: tuple[Gate, ...] = (), tenants: Any = None, **pooler: Any) -> list[str]:
    spec = {
        "postgresql": {"version": "18", "parameters": {"max_connections": str(limit)}},
        "connectionPooler": {"dockerImage": OURS, "mode": "transaction", **pooler},
        **({"tenants": {"namespaces": ["*"], "connectionLimit": tenants}} if tenants else {}),
    }
    databases = {name: DatabaseFacts(name, "postgres") for name in ("postgres", "template1", "shop", "wiki", "git")}
    catalogs = Catalogs(server_version=180000, roles={}, databases=databases)
    cluster = seeing(make_cluster([LEADER], spec=spec), gates=gates, last_catalogs=catalogs)
    return [warning.message for warning in pooler_warnings(cluster.observed, cluster.context)]


def test_the_default_sizes_fit() -> None:
    assert warnings(tenants=50) == []
    assert warnings(tenants=20, mode="session") == warnings(limit=25, mode="session") == []


def test_the_pools_of_one_database_must_fit_the_server() -> None:
    (warning,) = warnings(maxDBConnections=120)
    assert "lets the pooler open 120 connections to a database, but the server allows 97" in warning
    assert "raise max_connections, or set spec.connectionPooler.maxDBConnections to at most 97" in warning
    assert warnings(maxDBConnections=97) == warnings(limit=123, maxDBConnections=120) == []


def test_a_pool_must_fit_the_limit_of_a_tenant() -> None:
    (warning,) = warnings(tenants=20)
    assert "is less than the 44 connections that the pooler can open for one tenant" in warning
    assert "to at most 20" in warning
    assert warnings(tenants=20, maxDBConnections=20) == warnings(tenants=44) == []


def test_parameters_override_the_sizes() -> None:
    (warning,) = warnings(parameters={"max_db_connections": "0", "default_pool_size": "50"})
    assert "open 114 connections" in warning
    assert "lower the sizes in spec.connectionPooler.parameters" in warning
    assert warnings(tenants=20, parameters={"max_user_connections": "10", "default_pool_size": "many"}) == []


def test_all_databases_must_fit_if_the_image_keeps_idle_connections() -> None:
    (warning,) = warnings(dockerImage=ZALANDO)
    assert "each of 3 databases, and this pooler image keeps idle connections: it can hold 132" in warning
    assert "to at most 32" in warning
    assert warnings(dockerImage=ZALANDO, maxDBConnections=32) == []
    released = Gate("acid-demo-pooler", "acid-demo-pooler-x", "10.0.0.9", GATE, closes_idle_connections=False)
    assert warnings(gates=(released,)) == [warning]
