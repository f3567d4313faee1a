"""A new pooler changes nothing that SQL means, and an existing one keeps its settings."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.desired.names import ServiceRole
from pgherd.desired.poolers.container import OWN_POD, pooler_container
from tests.pgherd.desired.contexts import EARLIER_POOLER, context, manifest

OF_CHARTS = {"connection_pooler_mode": "transaction", "connection_pooler_max_db_connections": 60}
"""What the Zalando chart, ``pgherd helm-values`` and the CRD's defaults write into a configuration."""


def settings(pooler: dict[str, Any], options: dict[str, Any], server: Any = None, **facts: Any) -> tuple[Any, ...]:
    """Return the mode, one role's connections in a pod, and whether startup options are refused."""
    resource = manifest(connectionPooler=pooler, postgresql={"version": "18", "parameters": server or {}})
    container = pooler_container(context(resource, options, **facts), ServiceRole.MASTER, OWN_POD)
    values = {one["name"].removeprefix("CONNECTION_POOLER_"): one.get("value") for one in container["env"]}
    return values["MODE"], int(values["DEFAULT_SIZE"]), "EXTRA_IGNORE_STARTUP_PARAMETERS" in values


@pytest.mark.parametrize(
    ("pooler", "options", "new", "existing"),
    [
        ({}, {}, ("session", 44, True), ("transaction", 15, False)),
        ({}, OF_CHARTS, ("session", 44, True), ("transaction", 15, False)),
        ({}, {"connection_pooler_mode": "session"}, ("session", 44, True), ("session", 15, False)),
        ({}, {"connection_pooler_max_db_connections": 40}, ("session", 20, True), ("transaction", 10, False)),
        ({"maxDBConnections": 60}, {}, ("session", 30, True), ("transaction", 15, False)),
        ({"mode": "transaction"}, {}, ("transaction", 15, True), ("transaction", 15, False)),
        ({"startupOptions": "warn"}, {}, ("session", 44, False), ("transaction", 15, False)),
        ({"startupOptions": "refuse"}, {}, ("session", 44, True), ("transaction", 15, True)),
    ],
)
def test_defaults_and_choices(pooler: Any, options: Any, new: Any, existing: Any) -> None:
    assert settings(pooler, options) == new
    assert settings(pooler, options, inherited=EARLIER_POOLER) == existing


def test_session_pools_follow_the_server() -> None:
    assert settings({}, {}, {"max_connections": "500"})[1] == 224
    assert settings({"numberOfInstances": 1}, {}, {"max_connections": "50", "reserved_connections": "7"})[1] == 36
