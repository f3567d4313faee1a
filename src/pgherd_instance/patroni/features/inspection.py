"""Tells the sampler how the server should be configured, and adds its answer as a tag (:mod:`pgjobs.inspection`)."""

from __future__ import annotations

import contextlib
from pathlib import Path
from typing import Any

from pgherd_instance.postgres import connection
from pgherd_instance.sampler import files
from pgherd_instance.sampler.inspection import exchange
from pgjobs.inspection import TAG


def tags(_ha: Any) -> dict[str, Any]:
    return {TAG: exchange.read_tag(_directory())} if files.is_enabled("SAMPLER") else {}


def share_configuration(ha: Any) -> None:
    """Write the desired configuration. An invalid one must not end Patroni."""
    if files.is_enabled("SAMPLER"):
        with contextlib.suppress(OSError, AttributeError, TypeError):
            exchange.write_desired(_directory(), _desired(ha))


def _desired(ha: Any) -> exchange.Desired:
    """Take Patroni's effective parameters, and put back what it has dropped or replaced with its defaults."""
    config = ha.state_handler.config
    parameters = config._server_parameters.copy()
    asked = (ha.patroni.config.dynamic_configuration.get("postgresql") or {}).get("parameters") or {}
    for name, value in asked.items():
        if name in config.CMDLINE_OPTIONS or name not in parameters:
            parameters[name] = value
    if ha.state_handler.enforce_hot_standby_feedback:
        parameters["hot_standby_feedback"] = "on"
    rules = [] if config.hba_file else list(map(str, config.get("pg_hba") or ()))
    return exchange.Desired(
        {name.lower(): str(value) for name, value in parameters.items() if value is not None}, rules
    )


def _directory() -> Path:
    return files.recent_directory(connection.patroni_file())
