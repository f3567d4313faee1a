"""Tells the sampler how the server should be configured, and adds its answer as a tag (:mod:`pgjobs.inspection`)."""

from __future__ import annotations

import contextlib
import time
from pathlib import Path
from typing import Any

from pgherd_instance.sampler import files
from pgherd_instance.sampler.inspection import exchange
from pgherd_instance.system import supervision
from pgjobs.inspection import TAG

INTERVAL = 5.0
"""Least seconds between two writes. The sampler reads every ten."""


def tags(ha: Any) -> dict[str, Any]:
    return {TAG: exchange.read_tag(_directory(), _server_start(ha))} if files.is_enabled("SAMPLER") else {}


def _server_start(ha: Any) -> float:
    """Return the Unix time of the server's last start, at which it writes this file; 0 if it has never run."""
    try:
        return Path(ha.state_handler.data_dir, "postmaster.opts").stat().st_mtime
    except OSError:
        return 0.0


class SharedConfiguration:
    def __init__(self) -> None:
        self._next = 0.0

    def write(self, ha: Any) -> None:
        """Write the desired configuration. An invalid one must not end Patroni."""
        if time.monotonic() >= self._next and files.is_enabled("SAMPLER"):
            self._next = time.monotonic() + INTERVAL
            with contextlib.suppress(OSError, AttributeError, TypeError):
                exchange.write_desired(_directory(), _desired(ha))


SHARED_CONFIGURATION = SharedConfiguration()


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
    return files.recent_directory(supervision.patroni_file())
