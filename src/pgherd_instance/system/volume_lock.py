"""Ensures that only one pod at a time uses a volume.

After a forced deletion, the new pod may start on the same node and volume while the old one is still stopping.
PostgreSQL does not notice, because the PID in its lock file belongs to another namespace. Two servers on one data
directory destroy it.

The pod's main process holds the lock, and exits only after all other processes of the pod (``supervise``).
"""

from __future__ import annotations

import fcntl
import logging
import os
from pathlib import Path

from pgherd_instance.system import signals
from pgherd_instance.system.volume import VolumeLayout

logger = logging.getLogger(__name__)

PAUSE = 0.5


def hold(data: Path) -> None:
    """Lock the volume until this process exits or execs. Waits for other pods, and exits on a stop signal."""
    try:
        data.parent.mkdir(parents=True, exist_ok=True)
        file = os.open(VolumeLayout(data).volume_lock, os.O_RDWR | os.O_CREAT, 0o600)
        if not _is_taken(file):
            return
        logger.warning("waiting for another pod to release this volume")
        while _is_taken(file):
            if signals.wait(PAUSE) in signals.STOP:
                raise SystemExit(0)
    except OSError as error:  # a volume that is full or lacks lock support must not prevent the start
        logger.warning("cannot check if another pod uses this volume: %s", error)


def _is_taken(file: int) -> bool:
    """Try to take the lock. Return True if another process holds it."""
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    return False
