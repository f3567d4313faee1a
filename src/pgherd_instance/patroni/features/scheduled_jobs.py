"""Keeps pg_cron, TimescaleDB and pg_partman from running jobs in a clone, or where the manifest turns them off.

A clone writes ``postgresql.cloned`` to the DCS once, at its bootstrap. So all its members see it, and clones that
already exist do not. ``PGHERD_SCHEDULED_JOBS`` sets ``postgresql.scheduled_jobs`` in patroni.yml, which then decides.

The parameters are passed on the command line, where a copied ``ALTER SYSTEM`` cannot override them. The extensions stay
loaded, so that their tables and functions work. The exception is pg_cron before 1.6, which has no such parameter. A
clone does not load it. Other clusters do, because a dump cannot be restored without it.
"""

from __future__ import annotations

import subprocess
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any

from pgherd_instance.config.defaults import library_names
from pgherd_instance.system.patching import Original

PRELOADED, CRON_SWITCH = "shared_preload_libraries", "cron.launch_active_jobs"
WITHOUT_JOBS = {
    CRON_SWITCH: "off",
    "timescaledb.max_background_workers": "0",
    "pg_partman_bgw.dbname": "",
    # The operator reads this for the status.
    "pgherd.scheduled_jobs": "off",
}


_forced: dict[str, str] = {}


def remove_schedulers(parameters: dict[str, Any], section: Mapping[str, Any]) -> None:
    is_clone = bool(section.get("cloned"))
    _forced.clear()
    _forced.update({} if section.get("scheduled_jobs", not is_clone) else WITHOUT_JOBS)
    # Patroni would otherwise report a pending restart forever.
    for name in _forced:
        parameters.pop(name, None)
    libraries = library_names(parameters.get(PRELOADED))
    if _forced and is_clone and "pg_cron" in libraries and not _can_pause_pg_cron(section["bin_dir"]):
        parameters[PRELOADED] = ",".join(name for name in libraries if name != "pg_cron")


def add_options(start: Original, program: str, data: str, configuration: str, options: list[str], *rest: Any) -> Any:
    forced = [f"--{name}={value}" for name, value in _forced.items()]
    return start(program, data, configuration, [*options, *forced], *rest)


@cache
def _can_pause_pg_cron(programs: str) -> bool:
    """Return True if the installed library defines the parameter. A server accepts any name with a dot."""
    try:
        directory = subprocess.check_output([f"{programs}/pg_config", "--pkglibdir"], text=True).strip()
        return CRON_SWITCH.encode() in Path(directory, "pg_cron.so").read_bytes()
    except (OSError, subprocess.CalledProcessError):
        return False
