"""Finds and stops the postmaster without Patroni.

By design, the postmaster survives Patroni. A primary would then keep accepting writes while its leader lock expires. So
no postmaster may remain after Patroni exits, or exist before it starts.
"""

from __future__ import annotations

import contextlib
import os
import re
import signal
import time
from collections.abc import Callable, Iterable
from pathlib import Path

import psutil

from pgarchive.archiver.pid_file import PidFile
from pgarchive.system.stall import StallLimit
from pgherd_instance.system import processes

# Must fit in the watchdog's ``SAFETY_MARGIN``. No session continues after SIGQUIT, so a process that is still alive
# after this time is stopped or blocked on I/O.
IMMEDIATE_SHUTDOWN = 1.5
FAST_SHUTDOWN = 60.0
"""Seconds without progress of the last checkpoint. No client can write meanwhile."""


def find(data: Path) -> int | None:
    """Return the PID of the running postmaster of this data directory.

    ``postmaster.pid`` may be stale, copied, or from another PID namespace, so the working directory must also match.
    """
    try:
        pid = PidFile.read(data).pid
        return pid if pid and data.samefile(f"/proc/{pid}/cwd") else None
    except (OSError, ValueError):
        return None


def is_ready(data: Path, pid: int) -> bool:
    """True if this postmaster has noted that it accepts connections. An attempt to connect would log an error."""
    try:
        noted = PidFile.read(data)
    except (OSError, ValueError):
        return False
    return (noted.pid, noted.status) == (pid, "ready")


def socket_directory(data: Path) -> str:
    """Return where the server of this data directory listens. Raises OSError if it does not."""
    if directory := PidFile.read(data).socket_directory:
        return directory
    raise FileNotFoundError(f"the server of {data} has no socket yet")


def checkpoint_progress(data: Path) -> list[str] | None:
    """Return a value that changes while the checkpointer writes or flushes files; None if unknown."""
    server = find(data)
    for pid in processes.children(server) if server else ():
        process = Path(f"/proc/{pid}")
        with contextlib.suppress(OSError):
            if re.search(r": checkpointer\b", processes.title(pid)):
                # A flush shows only as another wait for the disk.
                text = (process / "io").read_text()
                if processes.state(pid) == psutil.STATUS_DISK_SLEEP:
                    text += (process / "status").read_text()
                return re.findall(r"^(?:wchar|voluntary_ctxt_switches):.*", text, re.MULTILINE)
    return None


def has_processes(data: Path) -> bool:
    """True if a process of PostgreSQL works in this directory. A backend can outlive its postmaster."""
    place = data.resolve()
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (process / "cwd").readlink() == place and (process / "comm").read_text().startswith("post"):
                return True
    return False


def remove_stale_locks(data: Path, sockets: Path) -> None:
    """Remove the lock files of servers that died with an earlier container. Call it while holding the volume's lock.

    A new container reuses PIDs. If a lock file names one of its processes or threads, PostgreSQL never starts.
    Upgrades and restores run servers in the directories next to ``data``.
    """
    files = list(data.parent.glob("*/postmaster.pid"))
    if not any(find(file.parent) for file in files):
        for file in (*files, *sockets.glob(".s.PGSQL.*.lock")):
            with contextlib.suppress(OSError):
                file.unlink()


def stop(data: Path, *, gently: bool = False) -> bool:
    """Stop the postmaster. Return True if it was running.

    Uses an immediate shutdown, then SIGKILL. Committed rows are safe in the WAL. ``gently`` first tries a fast
    shutdown, which avoids crash recovery at the next start.
    """
    pid = find(data)
    if pid is None:
        return False
    if gently:
        _send(signal.SIGINT, [pid])
        if _has_ended(pid, data, FAST_SHUTDOWN, lambda: checkpoint_progress(data)):
            return True
    _send(signal.SIGQUIT, [pid])
    if _has_ended(pid, data, IMMEDIATE_SHUTDOWN):
        return True
    # Backends would survive the postmaster, so kill them too.
    _send(signal.SIGKILL, [pid, *processes.children(pid)])
    _has_ended(pid, data, IMMEDIATE_SHUTDOWN)
    return True


def _send(number: int, pids: Iterable[int]) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


def _has_ended(pid: int, data: Path, seconds: float, progress: Callable[[], object] = lambda: None) -> bool:
    limit = StallLimit(seconds, progress)
    while find(data) == pid and processes.state(pid) not in ("", psutil.STATUS_ZOMBIE):
        if limit.is_reached():
            return False
        time.sleep(0.02)
    return True
