"""Reads the control file of a data directory, and deletes one."""

from __future__ import annotations

import shutil
from collections.abc import Mapping
from pathlib import Path

from pgherd_instance.postgres.programs import InstanceLayout, run
from pgherd_instance.system import tablespaces
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.volume import SCRATCH, VolumeLayout, major_of

CONTROL = "global/pg_control"
LIMITS = {
    "max_connections": "max_connections setting",
    "max_locks_per_transaction": "max_locks_per_xact setting",
    "max_prepared_transactions": "max_prepared_xacts setting",
    "max_wal_senders": "max_wal_senders setting",
    "max_worker_processes": "max_worker_processes setting",
    "track_commit_timestamp": "track_commit_timestamp setting",
    "wal_level": "wal_level setting",
    "wal_log_hints": "wal_log_hints setting",
}
"""Parameters that are recorded in the WAL → their names in ``pg_controldata``. Replicas depend on them, so private
servers use the cluster's values."""


def control(layout: InstanceLayout, data: Path) -> Mapping[str, str]:
    """Return the output of ``pg_controldata``; empty if the directory has no startable data."""
    major = major_of(data)
    if not major or not (data / CONTROL).exists() or not layout.has(major):
        return {}
    answer = run(layout, [layout.program(major, "pg_controldata"), str(data)])
    if answer.returncode:
        return {}
    lines = (line.partition(":") for line in answer.stdout.splitlines())
    return {name: value.strip() for name, _, value in lines}


def identifier(layout: InstanceLayout, data: Path) -> str:
    """Return the system identifier of the data, or '' if there is none."""
    return control(layout, data).get("Database system identifier", "")


def recorded_limits(layout: InstanceLayout) -> Mapping[str, str]:
    """Read :data:`LIMITS` from the control file."""
    state = control(layout, layout.data)
    return {name: state[noted] for name, noted in LIMITS.items()}


def delete_new_data(layout: VolumeLayout) -> None:
    """Delete unfinished new data, which may be as large as the database.

    A copy that was being upgraded occupies two directories, with hard links to the same files.
    """
    for directory in (layout.new, VolumeLayout(layout.new).new):
        delete_scratch(directory)


def delete_scratch(directory: Path) -> None:
    """Delete a directory that is being built, or that a switch has left. Raises InstanceError for any other data.

    :mod:`pgherd_instance.generations.deletion` deletes that.
    """
    if not directory.name.endswith(SCRATCH) and (directory / CONTROL).exists():
        raise InstanceError(f"{directory} holds data and was not deleted; this is a bug in pgherd")
    remove_directory(directory)


def remove_directory(directory: Path) -> None:
    """Remove a data directory and its tablespaces, without a guard. Only the two functions that have one call this.

    The control file goes early, so that leftovers never look valid.
    """
    if directory.is_symlink():
        raise InstanceError(f"{directory} is a link; remove it by hand")
    if major := major_of(directory):
        tablespaces.remove(directory, major)
    for name in (CONTROL, f"{CONTROL}.old"):
        (directory / name).unlink(missing_ok=True)
    if directory.exists():
        shutil.rmtree(directory)
