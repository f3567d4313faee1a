"""Empties PostgreSQL's oldest log files before they fill the volume. PostgreSQL limits them only by the calendar."""

from __future__ import annotations

import logging
import os
import signal
from pathlib import Path

from pgherd_instance.postgres import postmaster
from pgherd_instance.system.disk_space import Volume

logger = logging.getLogger(__name__)

FILLED = 75
"""Usage in percent below which all logs stay. It is less than that at which a volume grows."""
SHARE = 0.1


def trim(data: Path, logs: Path, volume: Volume) -> None:
    """Limit the logs to their share of a filled volume, and to half the reserve of a full one. Raises OSError."""
    if volume.used < FILLED or not logs.is_dir() or logs.stat().st_dev != data.parent.stat().st_dev:
        return
    files = {file: file.stat() for file in logs.glob("postgresql-*") if file.suffix in (".csv", ".log")}
    limit = SHARE * volume.size if volume.has_space_for(0) else volume.reserve / 2
    excess = sum(state.st_size for state in files.values()) - limit
    if excess <= 0:
        return
    for file, state in sorted(files.items(), key=lambda item: item[1].st_mtime_ns):
        if excess > 0 and state.st_size:
            _empty(file, state)
            excess -= state.st_size
            logger.warning("emptied %s (%d bytes), because the volume is %d %% full", file, state.st_size, volume.used)
    if server := postmaster.find(data):
        # As pg_ctl logrotate does.
        (data / "logrotate").touch(0o600)
        os.kill(server, signal.SIGUSR1)


def _empty(file: Path, state: os.stat_result) -> None:
    """Replace the file: the server would continue a truncated one at its old position.

    Foreign tables need it to exist, and readers sort the files by their times.
    """
    file.unlink()
    file.touch()
    file.chmod(state.st_mode)
    os.utime(file, ns=(state.st_atime_ns, state.st_mtime_ns))
