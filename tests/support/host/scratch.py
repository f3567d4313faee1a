"""Temporary folders for servers that tests start."""

from __future__ import annotations

import contextlib
import functools
import os
import tempfile
from collections.abc import Iterator
from contextvars import ContextVar
from pathlib import Path

from tests.support.host import janitor

MEMORY = "/dev/shm"
IN_MEMORY = "PGHERD_TEST_IN_MEMORY"
"""A program other than pytest sets this variable to use the memory too."""
NEEDED = 8 << 30
"""Free bytes below which the disk is used."""
CREATED: list[Path] = []
"""The folders that this process has created. Many no longer exist."""
_ON_DISK = ContextVar("on_disk", default=False)


@contextlib.contextmanager
def on_disk() -> Iterator[None]:
    """Create the block's scratch folders on the disk, for a test that limits the page cache."""
    before = _ON_DISK.set(True)
    try:
        yield
    finally:
        _ON_DISK.reset(before)


def scratch_folder(prefix: str, disk: str | None = None) -> Path:
    """Create a folder in memory if possible, else under ``disk`` or the default temporary directory.

    Tests kill processes and never cut the power, so disk writes would only cost time. Benchmarks and the random
    faults always use the disk.
    """
    in_memory = os.environ.keys() & {"PYTEST_VERSION", IN_MEMORY} and _memory_is_usable() and not _ON_DISK.get()
    return disk_folder(prefix, MEMORY if in_memory else disk)


def disk_folder(prefix: str, parent: str | None = None) -> Path:
    """Create a folder that does not outlast the run, by default in the temporary directory."""
    folder = Path(tempfile.mkdtemp(prefix=prefix, dir=parent))
    janitor.adopt(folder)
    CREATED.append(folder)
    return folder


@functools.cache
def _memory_is_usable() -> bool:
    """True if there is enough space, and pods may run their scripts there."""
    try:
        state = os.statvfs(MEMORY)
    except OSError:
        return False
    return state.f_bavail * state.f_frsize >= NEEDED and not state.f_flag & (os.ST_NOEXEC | os.ST_RDONLY)
