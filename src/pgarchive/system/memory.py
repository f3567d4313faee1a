"""The memory budget of transfers that share a container with PostgreSQL.

With cgroups version 2, the kernel kills the whole container if it exceeds its limit. So a transfer measures the free
memory before it starts. Without a limit, nothing here waits or fails.
"""

from __future__ import annotations

import contextlib
import os
import re
import threading
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from pgarchive.errors import NoMemory
from pgarchive.system.waiting import attempts

MEBIBYTE = 1 << 20
NO_LIMIT = 2**60
"""Version 1 of cgroups reports a huge number instead of ``max``."""
LARGEST_RESERVE, LARGEST_MARGIN = 48 * MEBIBYTE, 256 * MEBIBYTE
TRANSFER, SMALL_TRANSFER = 20 * MEBIBYTE, 9 * MEBIBYTE
"""Bytes of one transfer's buffers: at most, and for a part of a backup while memory is not ample."""
PATIENCE = 60.0
"""Seconds for which a backup or restore waits for memory."""
PAUSE = 0.2
_UNRECLAIMABLE = re.compile(r"^(anon|rss|shmem|pagetables) (\d+)", re.MULTILINE)


@dataclass(frozen=True)
class Usage:
    """Bytes of a container. ``used`` is what the kernel cannot reclaim, and includes ``shared``. No limit is 0."""

    limit: int
    used: int = 0
    shared: int = 0

    @property
    def reserve(self) -> int:
        """Bytes that stay free for the kernel's tables and the programs' code. Without them, PostgreSQL stalls."""
        return min(self.limit // 7, LARGEST_RESERVE)

    @property
    def spare(self) -> int:
        """Bytes that helpers may still take. It is negative if the reserve is in use."""
        return self.limit - self.used - self.reserve if self.limit else NO_LIMIT

    def is_ample(self, size: int) -> bool:
        """True if ``size`` bytes may be spent on speed alone."""
        return self.spare - size >= min(self.limit // 4, LARGEST_MARGIN)

    def shortage(self, size: int = 0) -> str:
        """Explain that ``size`` bytes are not spare."""
        return (
            f"not enough memory: the container uses {self.used >> 20} of {self.limit >> 20} MiB, and "
            f"{size + self.reserve >> 20} MiB must be free. To fix: raise spec.resources.limits.memory"
        )


def kernel_file(path: str) -> str:
    """Return the content, or '' if it is unreadable. Python's file objects would triple the cost of small reads."""
    try:
        file = os.open(path, os.O_RDONLY)
        try:
            return os.read(file, 8192).decode(errors="replace").strip()
        finally:
            os.close(file)
    except OSError:
        return ""


def own_group(mount: Path = Path("/sys/fs/cgroup"), membership: str = "/proc/self/cgroup") -> Path:
    """Return the directory with the files of this container's cgroup.

    That is the mount itself, except in a privileged container with version 2, which sees the tree of the whole node.
    """
    is_whole_tree = (mount / "cgroup.controllers").exists() and not (mount / "cgroup.type").exists()
    own = re.search(r"^0::/(.*)", kernel_file(membership), re.MULTILINE) if is_whole_tree else None
    return mount / own[1] if own else mount


@dataclass(frozen=True)
class Memory:
    """The memory of a cgroup, of version 1 or 2. ``root`` is None for a process that has none of its own."""

    root: Path | None = field(default_factory=own_group)

    def limit(self) -> int:
        text = self._read("memory.max") or self._read("memory/memory.limit_in_bytes")
        return int(text) if text.isdecimal() and int(text) < NO_LIMIT else 0

    def figures(self) -> dict[str, int]:
        """Return the bytes that the kernel cannot reclaim, by kind. The page cache is excluded."""
        text = self._read("memory.stat") or self._read("memory/memory.stat")
        return {kind: int(size) for kind, size in _UNRECLAIMABLE.findall(text)}

    def usage(self) -> Usage:
        limit = self.limit()
        figures = self.figures() if limit else {}
        return Usage(limit, sum(figures.values()), figures.get("shmem", 0))

    def _read(self, name: str) -> str:
        return kernel_file(f"{self.root}/{name}") if self.root else ""


CONTAINER = Memory()


class Turns:
    """Admits transfers in the order of arrival: one at a time, or several while memory is ample. Thread-safe.

    One transfer is always admitted, because PostgreSQL itself depends on the transfer of WAL.
    """

    def __init__(self, memory: Memory = CONTAINER) -> None:
        self._memory = memory
        self._changed = threading.Condition()
        self._waiting: deque[object] = deque()
        self._running = 0

    @contextlib.contextmanager
    def turn(self) -> Iterator[None]:
        """Wait until the transfer in this block may run."""
        ticket = object()
        with self._changed:
            self._waiting.append(ticket)
            while self._waiting[0] is not ticket or not self._has_room():
                self._changed.wait(PAUSE)
            self._waiting.popleft()
            self._running += 1
            self._changed.notify_all()
        try:
            yield
        finally:
            with self._changed:
                self._running -= 1
                self._changed.notify_all()

    def _has_room(self) -> bool:
        # Running transfers count again, because they may not have filled their buffers yet.
        return not self._running or self._memory.usage().is_ample((self._running + 1) * TRANSFER)


class Budget:
    """The transfers of one backup or restore. They wait for memory, and after a failure of one all of them fail."""

    def __init__(self, memory: Memory = CONTAINER, patience: float = PATIENCE) -> None:
        self._memory, self._patience = memory, patience
        self._turns = Turns(memory)
        self._failure: BaseException | None = None
        self._size = SMALL_TRANSFER

    @contextlib.contextmanager
    def transfer(self) -> Iterator[None]:
        """Wait until the transfer in this block may run. Raises as :meth:`check`."""
        with self._turns.turn(), self.failing_together():
            # A later transfer reuses the memory of an earlier one.
            size, self._size = self._size, 0
            self.check(size)
            yield

    @contextlib.contextmanager
    def failing_together(self) -> Iterator[None]:
        """End all transfers if this block fails or is interrupted."""
        try:
            yield
        except BaseException as error:
            self._failure = self._failure or error
            raise

    def check(self, size: int = 0) -> None:
        """Wait until ``size`` bytes are spare. Call it for each piece.

        :raises NoMemory: the wait was in vain, or a quarter of the reserve is gone, and PostgreSQL needs our memory.
        :raises Exception: the error of another transfer.
        """
        for _ in attempts(self._patience, PAUSE):
            if self._failure is not None:
                raise self._failure
            usage = self._memory.usage()
            if usage.spare >= size:
                return
            if usage.spare < -usage.reserve // 4:
                break
        raise NoMemory(usage.shortage(size))
