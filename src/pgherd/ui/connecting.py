"""How programs and people connect to a cluster, ready to copy. Pure; passwords are never part of it."""

from __future__ import annotations

from collections.abc import Mapping

from pgherd.client.credentials import connection_strings
from pgherd.facts.key import Key


def settings(cluster: Key, role: str, database: str, service: str = "") -> Mapping[str, str]:
    """Return connection strings by label, without passwords. ``service`` defaults to the primary's."""
    service = service or cluster.name
    host = f"{service}.{cluster.namespace}.svc"
    forward = f"kubectl port-forward -n {cluster.namespace} service/{service} 5432"
    return {
        "psql on this machine": f"pgherd psql {cluster.name} -n {cluster.namespace} -U {role} -d {database}",
        **connection_strings(host, 5432, database, role),
        "From outside": f"{forward} & psql 'host=localhost user={role} dbname={database} sslmode=require'",
    }
