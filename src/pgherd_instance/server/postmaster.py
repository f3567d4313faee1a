"""The postmaster without Patroni.

Patroni's postmaster is an orphan by design: it lives on when Patroni dies, as a primary whose lease runs out while it
goes on taking writes. So nobody may leave one behind, and none may be there before Patroni starts.
"""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Iterable
from pathlib import Path

# The watchdog's safety margin has to hold it (configuration: ``SAFETY_MARGIN``). After SIGQUIT no session goes on;
# whoever has not ended by then waits for a disk, or stands still.
IMMEDIATE_SHUTDOWN = 1.5
FAST_SHUTDOWN = 60.0


def find(data: Path) -> int | None:
    """The process id of the live postmaster of this data folder.

    ``postmaster.pid`` may be old, copied, or from another process namespace, so the process must have the data folder
    as its working directory.
    """
    try:
        pid = int((data / "postmaster.pid").read_text().split("\n", 1)[0])
        return pid if Path(os.readlink(f"/proc/{pid}/cwd")) == data.resolve() else None
    except (OSError, ValueError):
        return None


def end(data: Path, *, gently: bool = False) -> bool:
    """Stop it; True when there was one.

    Immediate shutdown, then SIGKILL: committed rows are safe, they are in WAL. ``gently`` tries a fast shutdown first,
    which spares the next start its crash recovery.
    """
    pid = find(data)
    if pid is None:
        return False
    for number, patience in ((signal.SIGINT, FAST_SHUTDOWN), (signal.SIGQUIT, IMMEDIATE_SHUTDOWN)):
        if number == signal.SIGQUIT or gently:
            _send(number, [pid])
            if _has_ended(pid, data, time.monotonic() + patience):
                return True
    # Its sessions go on without it, so they end with it.
    _send(signal.SIGKILL, [pid, *children(pid)])
    _has_ended(pid, data, time.monotonic() + IMMEDIATE_SHUTDOWN)
    return True


def _send(number: int, pids: Iterable[int]) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


def children(parent: int) -> list[int]:
    """The process ids of its children."""
    pids = []
    for entry in Path("/proc").iterdir():
        if entry.name.isdecimal():
            with contextlib.suppress(OSError, IndexError, ValueError):
                fields = (entry / "stat").read_text().rpartition(")")[2].split()
                if int(fields[1]) == parent:
                    pids.append(int(entry.name))
    return pids


def _has_ended(pid: int, data: Path, deadline: float) -> bool:
    while find(data) == pid and _alive(pid):
        if time.monotonic() > deadline:
            return False
        time.sleep(0.02)
    return True


def _alive(pid: int) -> bool:
    """A zombie that nobody has reaped yet is not alive."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False
