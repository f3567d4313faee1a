"""One pod at a time works on a volume.

Kubernetes promises one pod of each name only as long as nobody deletes one by force. The new pod may start then while
the old one still ends, on the same node with the same volume. PostgreSQL does not notice that: the process id in its
lock file is of another namespace. Two servers on one data folder destroy it.

The lock belongs to the pod's main program, which ends only when no process of the pod is left (``supervise``).
"""

from __future__ import annotations

import fcntl
import logging
import os
from pathlib import Path

from pgherd_instance import signals

logger = logging.getLogger(__name__)

PAUSE = 0.5


def hold(data: Path) -> None:
    """Until this program ends, or turns into another one. Waits for other pods; ends when it is asked to end
    meanwhile."""
    try:
        data.parent.mkdir(parents=True, exist_ok=True)
        file = os.open(data.with_name("in-use"), os.O_RDWR | os.O_CREAT, 0o600)
        if not _is_taken(file):
            return
        logger.warning("waiting for the end of another pod that still works on this volume")
        while _is_taken(file):
            if signals.wait(PAUSE) in signals.STOP:
                raise SystemExit(0)
    except OSError as error:  # a full volume, or one that knows no locks, keeps nobody from serving
        logger.warning("whether another pod works on this volume is not known: %s", error)


def _is_taken(file: int) -> bool:
    """Else it is ours now."""
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    return False
