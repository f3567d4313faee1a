"""Finding and stopping a container's processes.

A process belongs to a container if it or an ancestor has the container's ID in its environment. So does one that has
overwritten its environment, as PostgreSQL's workers do, and whose working directory is in the pod. A user's shell in
such a directory is not affected. Zombies count as exited.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import os
import re
import signal
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import psutil

from localkube.node.container_record import Record

MARK = "PGHERD_CONTAINER_ID"
START_SECONDS = 15.0
"""Seconds after which a program is assumed to have installed its signal handlers."""
_EXITED = (psutil.STATUS_ZOMBIE, psutil.STATUS_DEAD)


def is_running(pid: int) -> bool:
    return _attribute(pid, "status") not in (None, *_EXITED)


def name_of(pid: int) -> str:
    """Return the name of the program; empty if there is no such process."""
    return _attribute(pid, "name") or ""


def environment_of(pid: int) -> dict[str, str]:
    """Return the initial environment; empty if the process has exited, is another user's, or overwrote it."""
    return _attribute(pid, "environ") or {}


def start_time(pid: int) -> str:
    """Return the start time in clock ticks since boot, or ''. Unlike psutil's, it survives a change of the clock."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[19]
    except OSError:
        return ""


def _attribute(pid: int, name: str) -> Any:
    """Return an attribute of psutil's ``Process``; None if the process is gone or may not be read."""
    try:
        return getattr(psutil.Process(pid), name)()
    except (psutil.Error, OSError):
        return None


def mark_of(pid: int) -> str:
    """The id of the container whose environment this process has, or nothing."""
    return environment_of(pid).get(MARK, "")


def first_child(pid: int, depth: int) -> int:
    """Follow first children ``depth`` levels down. Return 0 if the chain is shorter."""
    # psutil's children() would read every process of the machine.
    for _ in range(depth):
        try:
            born = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        except OSError:
            return 0
        if not born:
            return 0
        pid = int(born[0])
    return pid


def members(container_id: str, directories: Iterable[Path] = ()) -> set[int]:
    """Return a container's running processes, including those identified only by their working directory."""
    places = tuple(os.path.realpath(directory) for directory in directories)
    parents: dict[int, int] = {}
    found: set[int] = set()
    for pid in set(psutil.pids()) - {os.getpid()}:
        with contextlib.suppress(psutil.Error, OSError):
            process = psutil.Process(pid)
            if process.status() in _EXITED:
                continue
            parents[pid] = process.ppid()
            environment = process.environ()
            if environment.get(MARK) == container_id or ("PATH" not in environment and _is_in(process.cwd(), places)):
                found.add(pid)
    while more := {pid for pid, parent in parents.items() if parent in found and pid not in found}:
        found |= more
    return found


def _is_in(directory: str, places: tuple[str, ...]) -> bool:
    return any(directory == place or directory.startswith(place + "/") for place in places)


def send(pid: int, number: signal.Signals) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, number)


async def ready_to_end(pid: int) -> None:
    """Wait until a recently started PID 1 of a namespace can receive SIGTERM.

    The kernel discards the signal until a handler is installed, which takes a while on a busy machine. The pod would
    then use its entire grace period. Real images have an init process for this.
    """
    while _age(pid) < START_SECONDS and not _listens(pid):  # noqa: ASYNC110 - no event tells
        await asyncio.sleep(0.05)


def _age(pid: int) -> float:
    """Return the age in seconds, or infinity if the process has exited."""
    return time.time() - (_attribute(pid, "create_time") or -math.inf)


def _listens(pid: int) -> bool:
    """True if the process catches or blocks SIGTERM, or is in sigtimedwait, which hides its mask."""
    try:
        status, waits = (Path(f"/proc/{pid}/{name}").read_text() for name in ("status", "wchan"))
    except OSError:
        return False
    blocked, caught = (int(mask, 16) for mask in re.findall(r"(?m)^Sig(?:Blk|Cgt):\s*(\w+)", status))
    # A shell blocks every signal while it starts a command, and then discards this one.
    if blocked >> (signal.SIGSEGV - 1) & 1:
        blocked = 0
    return "sigtimedwait" in waits or bool((blocked | caught) >> (signal.SIGTERM - 1) & 1)


async def ended(pid: int) -> None:
    """Return when the process has ended; it need not be a child of ours."""
    try:
        handle = os.pidfd_open(pid)
    except ProcessLookupError:
        return
    loop = asyncio.get_running_loop()
    done = asyncio.Event()
    loop.add_reader(handle, done.set)
    try:
        await done.wait()
    finally:
        loop.remove_reader(handle)
        os.close(handle)


async def kill_all(container_id: str, directories: Iterable[Path] = ()) -> None:
    """SIGKILL until nothing of the container runs: a process may fork while the list is read."""
    places = tuple(directories)
    # On a busy machine, reading /proc takes seconds, for which the API server must not stall.
    while await asyncio.to_thread(_kill_members, container_id, places):  # noqa: ASYNC110 - no event tells
        await asyncio.sleep(0.01)


def _kill_members(container_id: str, directories: Iterable[Path]) -> bool:
    """Return True if there were any. As a rule parents die first: a shell would log its child's death."""
    pids = sorted(members(container_id, directories))
    for pid in pids:
        send(pid, signal.SIGKILL)
    return bool(pids)


async def end_pod(directory: Path) -> None:
    """Kill what runs of a pod, by the records in its directory."""
    for record in directory.glob(".state/*.json"):
        if container_id := Record.read(record).id:
            await kill_all(container_id, [directory])


async def end_pods(home: Path) -> None:
    """Kill what is left of any pod below ``home``: for when no localkube runs to drain them."""
    for directory in (home / "pods").glob("*"):
        await end_pod(directory)
