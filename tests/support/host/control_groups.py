"""Limits for the processes of a test or benchmark. They need root and cgroups version 1."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.support.host.polling import eventually

ROOT = Path("/sys/fs/cgroup")


def are_available() -> bool:
    return all(os.access(ROOT / controller, os.W_OK) for controller in ("memory", "blkio"))


@contextmanager
def cgroup(controller: str) -> Iterator[Path]:
    """Create a cgroup below that of this process, whose limits still apply. Its processes leave it afterwards."""
    own = re.search(rf"[:,]{controller}(?:,\w+)?:/(.*)", Path("/proc/self/cgroup").read_text())[1]
    group = ROOT / controller / own / f"pgherd-{os.getpid()}"
    group.mkdir(exist_ok=True)  # cpu and cpuacct often share a hierarchy

    def is_removed() -> bool:
        with suppress(OSError):
            move(map(int, (group / "cgroup.procs").read_text().split()), group.parent)
            group.rmdir()
        return not group.exists()

    try:
        yield group
    finally:
        eventually(is_removed, f"{group} is removed")


def move(pids: Iterable[int], group: Path) -> None:
    for pid in pids:
        with suppress(ProcessLookupError):
            (group / "cgroup.procs").write_text(str(pid))


def disk_of(folder: Path) -> str:
    """Return ``MAJOR:MINOR`` of the disk with this folder. A partition has no limits of its own."""
    device = folder.stat().st_dev
    block = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}").resolve()
    return ((block.parent if (block / "partition").exists() else block) / "dev").read_text().strip()


def drop_from_cache(folder: Path) -> None:
    """Remove this folder's files from the page cache."""
    os.sync()
    for file in folder.rglob("*"):
        with suppress(OSError):
            if file.is_file():
                with file.open("rb") as opened:
                    os.posix_fadvise(opened.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
