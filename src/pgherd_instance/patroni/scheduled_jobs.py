"""Keeps pg_cron, TimescaleDB and pg_partman from running jobs while ``postgresql.scheduled_jobs`` is false.

A clone writes this key to the DCS once, at its bootstrap. So all its members see it, and clones that already exist do
not. ``PGHERD_SCHEDULED_JOBS`` writes it to patroni.yml, which takes precedence.

The parameters are passed on the command line, where a copied ``ALTER SYSTEM`` cannot override them. The extensions stay
loaded, so that their tables and functions work.
"""

from __future__ import annotations

from typing import Any

import patroni.postgresql  # noqa: F401 - it and patroni.ha import each other, and only this order works
from patroni.postgresql.config import ConfigHandler
from patroni.postgresql.postmaster import PostmasterProcess

KEY = "scheduled_jobs"
WITHOUT_JOBS = {
    "cron.launch_active_jobs": "off",
    # pg_cron before 1.6 lacks the parameter above.
    "cron.max_running_jobs": "0",
    "timescaledb.max_background_workers": "0",
    "pg_partman_bgw.dbname": "",
    # The operator reads this for the status.
    "pgherd.scheduled_jobs": "off",
}


def install() -> None:
    """Patch Patroni before it starts."""
    parameters, start, forced = ConfigHandler.get_server_parameters, PostmasterProcess.start, dict[str, str]()

    def without_schedulers(self: Any, config: Any) -> Any:
        forced.clear()
        forced.update(WITHOUT_JOBS if config.get(KEY) is False else {})
        found = parameters(self, config)
        # Patroni would otherwise report a pending restart forever.
        for name in forced:
            found.pop(name, None)
        return found

    def start_without_jobs(program: str, data: str, configuration: str, options: list[str]) -> Any:
        return start(program, data, configuration, [*options, *(f"--{name}={value}" for name, value in forced.items())])

    ConfigHandler.get_server_parameters = without_schedulers
    PostmasterProcess.start = staticmethod(start_without_jobs)
