"""Patroni's tag ``usage``: the size, the load and the memory, for a list of many clusters.

Invariant: the tag of a steady load does not change, however high that is. Apart from its first size, it changes at
most once per :data:`PAUSE`, because each change is a write to the pod. Patroni imports this module, so it imports
little.
"""

from __future__ import annotations

import contextlib
import json
import time
from collections import deque
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pgherd_instance.sampler import files
from pgherd_instance.system import whole_files

if TYPE_CHECKING:
    from pgdiagnosis.frames import Frame

TAG, FILE = "usage", "usage.json"
AVERAGED, PAUSE = 300.0, 60.0
"""Seconds over which the load and the memory are averaged, and seconds between two changes."""
TOLERANCE = {"load": (0.25, 0.15), "size": (0.05, 0.0), "cpus": (0.0, 0.0), "memory": (0.1, 8 * 2**20)}
"""The relative and the absolute difference that a figure must both exceed to be published again."""


class Publisher:
    """Writes the tag to ``directory``. ``size`` is the bytes of all databases, and 0 if they are not known.

    ``load`` is the average number of busy or waiting sessions, and of clients that wait in the poolers. ``memory`` is
    the average of the bytes that the kernel cannot reclaim, and 0 for a pod without its own cgroup.
    """

    def __init__(self, directory: Path) -> None:
        self._file = directory / FILE
        self._recent: deque[tuple[float, float, float, int]] = deque()
        self._tag: dict[str, float] = {}
        self._changed = -PAUSE

    def add(self, frame: Frame) -> None:
        """Count one more frame. The file is always written, which shows that the sampler runs. Raises OSError."""
        load = frame.load + frame.rate("pool_waiting")
        self._recent.append((frame.end, frame.seconds, load, frame.state.memory_used))
        while self._recent[0][0] <= frame.end - AVERAGED:
            self._recent.popleft()
        covered = sum(seconds for _, seconds, _, _ in self._recent) or 1
        figures = {
            "load": round(sum(seconds * load for _, seconds, load, _ in self._recent) / covered, 1),
            "size": frame.state.data_size or self._tag.get("size", 0),
            "cpus": frame.state.cpu_limit or frame.state.cpus,
            "memory": round(sum(seconds * memory for _, seconds, _, memory in self._recent) / covered),
        }
        is_due = abs(frame.end - self._changed) >= PAUSE or bool(figures["size"] and not self._tag.get("size"))
        if is_due and any(self._differs(*figure) for figure in figures.items()):
            self._tag, self._changed = figures, frame.end
        whole_files.write(self._file, json.dumps(self._tag).encode())

    def _differs(self, name: str, value: float) -> bool:
        (relative, absolute), published = TOLERANCE[name], self._tag.get(name)
        return published is None or abs(value - published) > max(absolute, relative * published)


def read_tag(directory: Path) -> dict[str, Any]:
    """Return the tag, which is empty without a working sampler."""
    with contextlib.suppress(OSError, ValueError):
        if (directory / FILE).stat().st_mtime > time.time() - files.STALE:
            return dict(json.loads((directory / FILE).read_bytes()))
    return {}
