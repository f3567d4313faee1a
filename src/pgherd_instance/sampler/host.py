"""What the kernel knows about PostgreSQL's processes and their container. Anything unreadable counts as 0."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

NO_LIMIT = 2**60
"""Version 1 of cgroups reports a huge number instead of ``max``."""


@dataclass(frozen=True)
class ControlGroup:
    """The container's cgroup, of version 1 or 2. ``root`` is None for a pod that has none of its own."""

    root: Path | None

    def cpu_limit(self) -> float:
        words = self._read("cpu.max").split() or [self._read(f"cpu/cpu.cfs_{part}_us") for part in ("quota", "period")]
        return int(words[0]) / int(words[1]) if words[0].isdecimal() else 0.0

    def throttling(self) -> dict[str, float]:
        """Return the counters ``periods`` and ``throttled``."""
        figures = self._figures("cpu.stat", "cpu/cpu.stat")
        return {"periods": figures.get("nr_periods", 0), "throttled": figures.get("nr_throttled", 0)}

    def memory_limit(self) -> int:
        text = self._read("memory.max") or self._read("memory/memory.limit_in_bytes")
        return int(text) if text.isdecimal() and int(text) < NO_LIMIT else 0

    def memory_used(self) -> int:
        """Return the bytes that the kernel cannot reclaim. The page cache is excluded."""
        figures = self._figures("memory.stat", "memory/memory.stat")
        return sum(figures.get(name, 0) for name in ("anon", "rss", "shmem", "pagetables"))

    def memory_kills(self) -> int:
        return self._figures("memory.events", "memory/memory.oom_control").get("oom_kill", 0)

    def _figures(self, version_2: str, version_1: str) -> dict[str, int]:
        lines = (line.split() for line in (self._read(version_2) or self._read(version_1)).splitlines())
        return {words[0]: int(words[1]) for words in lines if len(words) == 2 and words[1].isdecimal()}

    def _read(self, name: str) -> str:
        with contextlib.suppress(OSError):
            return (self.root / name).read_text().strip() if self.root else ""
        return ""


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
    """Read without Python's file objects, which would triple the cost for hundreds of sessions."""
    try:
        file = os.open(f"/proc/{pid}/schedstat", os.O_RDONLY)
        try:
            ran, queued, _ = os.read(file, 100).split()
        finally:
            os.close(file)
    except (OSError, ValueError):
        return None
    return int(ran), int(queued)


def private_memory(pid: int, parent: int) -> int:
    """Return the bytes that only this process uses, or 0 if it is not a child of ``parent``."""
    with contextlib.suppress(OSError, KeyError, ValueError):
        status = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
        return int(status["RssAnon"].split()[0]) * 1024 if int(status["PPid"]) == parent else 0
    return 0
