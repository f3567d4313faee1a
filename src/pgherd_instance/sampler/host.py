"""What the kernel knows about PostgreSQL's processes and their container. Anything unreadable counts as 0."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from pgarchive.system.memory import Memory, kernel_file
from pgarchive.system.processors import cpu_limit

_CLIENT_TITLE = re.compile(r"postgres: (?:\S+: )?(.+?) \S+ (?:\[local\]|\S+\(\d+\))")
"""The title of a process with a client has the cluster's name, the role, the database and the client's address."""


@dataclass(frozen=True)
class ControlGroup(Memory):
    """The container's cgroup, of version 1 or 2. ``root`` is None for a pod that has none of its own."""

    def cpu_limit(self) -> float:
        return cpu_limit(self.root)

    def throttling(self) -> dict[str, float]:
        """Return the counters ``periods`` and ``throttled``."""
        figures = self._figures("cpu.stat", "cpu/cpu.stat")
        return {"periods": figures.get("nr_periods", 0), "throttled": figures.get("nr_throttled", 0)}

    def memory_limit(self) -> int:
        return self.limit()

    def memory_used(self) -> int:
        """Return the bytes that the kernel cannot reclaim. The page cache is excluded."""
        return sum(self.figures().values())

    def memory_kills(self) -> int:
        return self._figures("memory.events", "memory/memory.oom_control").get("oom_kill", 0)

    def _figures(self, version_2: str, version_1: str) -> dict[str, int]:
        lines = (line.split() for line in (self._read(version_2) or self._read(version_1)).splitlines())
        return {words[0]: int(words[1]) for words in lines if len(words) == 2 and words[1].isdecimal()}


class ProcessorTimes:
    """Measures how long processes ran, and how long they were ready to run but did not."""

    def __init__(self) -> None:
        self._last: dict[int, tuple[int, int]] | None = None

    def increase(self, pids: Iterable[int]) -> dict[str, float]:
        """Return the seconds ``cpu`` and ``cpu_queue`` since the last call. A new process counts from its start."""
        now = {pid: times for pid in pids if (times := _schedstat(pid))}
        last, self._last = now if self._last is None else self._last, now
        ran, queued = (
            sum(max(0, times[column] - last.get(pid, (0, 0))[column]) for pid, times in now.items()) / 1e9
            for column in (0, 1)
        )
        return {"cpu": ran, "cpu_queue": queued}


def _schedstat(pid: int) -> tuple[int, int] | None:
    words = kernel_file(f"/proc/{pid}/schedstat").split()
    return (int(words[0]), int(words[1])) if words else None


def helpers() -> list[int]:
    """Return the PIDs of Patroni and of our own programs. They all run the same interpreter as this process."""
    own, pids = os.readlink("/proc/self/exe"), []
    for name in filter(str.isdecimal, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            if os.readlink(f"/proc/{name}/exe") == own:
                pids.append(int(name))
    return pids


def is_backup(pid: int) -> bool:
    command = kernel_file(f"/proc/{pid}/cmdline")
    return any(f"\0pgherd_instance\0{name}\0" in command for name in ("base-backup", "copy-archive"))


def private_memory(pid: int) -> int:
    """Return the bytes that only this process uses."""
    with contextlib.suppress(OSError, KeyError, ValueError):
        status = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
        return int(status["RssAnon"].split()[0]) * 1024
    return 0


def client_role(pid: int) -> str:
    """Return the role in the title of a backend, or '' for a process that serves no client."""
    with contextlib.suppress(OSError):
        if title := _CLIENT_TITLE.match(Path(f"/proc/{pid}/cmdline").read_text(errors="replace")):
            return title[1]
    return ""
