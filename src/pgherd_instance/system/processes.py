"""The processes of this container, as ``/proc`` shows them."""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

ENDS_WITHIN = 30.0
"""Seconds that a killed process may wait for the disk."""


class Process(NamedTuple):
    pid: int
    state: str
    parent: int
    group: int


def read(pid: int) -> Process:
    """Parse proc_pid_stat(5). Raises OSError if the process is gone."""
    # The fields follow the program's name, which can hold any bytes.
    fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
    if not fields:
        raise ProcessLookupError(pid)
    return Process(pid, fields[0].decode(), int(fields[1]), int(fields[2]))


def state(pid: int) -> str:
    """Return the letter of the state, such as ``T`` for stopped or ``Z`` for a zombie; empty if the process is gone."""
    try:
        return read(pid).state
    except OSError:
        return ""


def children(parent: int) -> list[int]:
    """Return the PIDs of a process's children."""
    return [process.pid for process in _all() if process.parent == parent]


def kill_rest_of_group() -> None:
    """Kill the other processes of this group, and wait for their end.

    It does nothing unless this process leads its session. In a shell, the group can hold the user's pipeline.
    """
    if os.getsid(0) != os.getpid():
        return
    deadline = time.monotonic() + ENDS_WITHIN
    while (others := _rest_of_group()) and time.monotonic() < deadline:
        for pid in others:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        time.sleep(0.02)


def _rest_of_group() -> list[int]:
    members = (process for process in _all() if process.group == os.getpgrp())
    return [process.pid for process in members if process.state != "Z" and process.pid != os.getpid()]


def _all() -> Iterator[Process]:
    for name in filter(str.isdecimal, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            yield read(int(name))
