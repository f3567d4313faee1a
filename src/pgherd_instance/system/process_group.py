"""Ends the programs that a job has started, and those that they have started in turn."""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Iterator
from pathlib import Path

ENDS_WITHIN = 30.0
"""Seconds that a killed process may wait for the disk."""


def kill_others() -> None:
    """Kill the other processes of this group, and wait for their end.

    It does nothing unless this process leads its session. In a shell, the group can hold the user's pipeline.
    """
    if os.getsid(0) != os.getpid():
        return
    deadline = time.monotonic() + ENDS_WITHIN
    while (others := list(_others())) and time.monotonic() < deadline:
        for pid in others:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        time.sleep(0.02)


def _others() -> Iterator[int]:
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            state, _, group, *_ = (process / "stat").read_bytes().rpartition(b")")[2].split()
            if int(group) == os.getpgrp() and state != b"Z" and int(process.name) != os.getpid():
                yield int(process.name)
