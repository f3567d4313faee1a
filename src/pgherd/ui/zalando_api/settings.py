"""The Zalando UI's ``/config`` response, from the same environment variables (spec deployment 1.3)."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from typing import Any

from pgherd.api.types import POSTGRES_VERSIONS, PREVIEW_VERSIONS
from pgherd.errors import PgherdError

NUMBERS: Mapping[str, float] = {
    "COST_EBS": 0.0952,
    "COST_IOPS": 0.006,
    "COST_THROUGHPUT": 0.0476,
    "COST_CORE": 0.0575,
    "COST_MEMORY": 0.014375,
    "COST_ELB": 0.03,
    "FREE_IOPS": 3000,
    "FREE_THROUGHPUT": 125,
    "LIMIT_IOPS": 80000,
    "LIMIT_THROUGHPUT": 2000,
    "MIN_PODS": 2,
}
VISIBLE = ("users_visible", "databases_visible", "resources_visible", "odd_host_visible", "nat_gateways_visible")


def ui_configuration(environment: Mapping[str, str], namespaces: Iterable[str], *, writes: bool) -> dict[str, Any]:
    """Build the response for one user. Raises PgherdError for an invalid variable."""
    chosen = _json(environment, "OPERATOR_UI_CONFIG", {})
    return {
        "docs_link": "/docs/",
        "dns_format_string": "{0}.{1}",
        "postgresql_versions": sorted({*POSTGRES_VERSIONS} - {*PREVIEW_VERSIONS}, key=int, reverse=True),
        "static_network_whitelist": {},
        **dict.fromkeys(VISIBLE, True),
        "superuser_team": environment.get("SUPERUSER_TEAM", "acid"),
        "target_namespace": environment.get("TARGET_NAMESPACE", ""),
        "connection_docs": environment.get("CONNECTION_DOCS", ""),
        "application_deployment_docs": environment.get("APPLICATION_DEPLOYMENT_DOCS", ""),
        "pgui_link": "",
        **{name.lower(): _number(environment, name, usual) for name, usual in NUMBERS.items()},
        **chosen,
        "namespaces": sorted(namespaces),
        "read_only_mode": not writes,
    }


def teams(environment: Mapping[str, str], of_clusters: Iterable[str]) -> list[str]:
    """Return the teams in TEAMS, or else those of the visible clusters."""
    return list(_json(environment, "TEAMS", [])) or sorted({team for team in of_clusters if team})


def _json(environment: Mapping[str, str], name: str, usual: Any) -> Any:
    try:
        value = json.loads(environment.get(name) or "null")
    except ValueError:
        value = ...
    if value is None:
        return usual
    if not isinstance(value, type(usual)):
        raise PgherdError(f"{name}: is not a JSON {'list' if usual == [] else 'object'}. To fix: correct the variable")
    return value


def _number(environment: Mapping[str, str], name: str, usual: float) -> float:
    try:
        return float(environment.get(name) or usual)
    except ValueError:
        raise PgherdError(f"{name}: {environment[name]} is not a number. To fix: correct the variable") from None
