"""The processes of this container. A process can end at any time, which is no error for a reader."""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Callable
from typing import TypeVar

import psutil

T = TypeVar("T")
ENDS_WITHIN = 30.0
"""Seconds that a killed process may wait for the disk."""


def state(pid: int) -> str:
    """Return psutil's name of the state, such as ``psutil.STATUS_STOPPED``; empty if the process is gone."""
    return _read(pid, psutil.Process.status) or ""


def title(pid: int) -> str:
    """Return the command line, in which PostgreSQL shows what a process does; empty if the process is gone."""
    return " ".join(_read(pid, psutil.Process.cmdline) or ())


def children(parent: int) -> list[int]:
    """Return the PIDs of a process's children. psutil's own method misses some while the clock is set."""
    return [pid for pid in psutil.pids() if _read(pid, psutil.Process.ppid) == parent]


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
    members = (pid for pid in psutil.pids() if _read(pid, lambda one: os.getpgid(one.pid)) == os.getpgrp())
    return [pid for pid in members if pid != os.getpid() and state(pid) not in ("", psutil.STATUS_ZOMBIE)]


def _read(pid: int, fact: Callable[[psutil.Process], T]) -> T | None:
    try:
        return fact(psutil.Process(pid))
    except (psutil.Error, OSError):
        return None
