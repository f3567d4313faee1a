"""Volumes that a test can fill."""

from __future__ import annotations

import contextlib
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

from tests.pgherd_instance.pods import Pod


@contextlib.contextmanager
def small_disk(folder: Path, mebibytes: int) -> Iterator[bool]:
    """Mount a small file system for a pod that has not started. False if that would need root."""
    owner = folder.stat()
    options = f"size={mebibytes}m,uid={owner.st_uid},gid={owner.st_gid},mode=755"
    mounted = subprocess.run(["mount", "-t", "tmpfs", "-o", options, "tmpfs", str(folder)], capture_output=True)
    try:
        yield mounted.returncode == 0
    finally:
        if mounted.returncode == 0:
            subprocess.run(["umount", "--lazy", str(folder)], check=True)


def fill(pod: Pod, leaving: int) -> Path:
    """Fill the volume until only this much space is free."""
    file = pod.root / "home/postgres/pgdata/filled-by-a-test"
    folder = os.statvfs(file.parent)
    with file.open("ab") as filled:
        os.posix_fallocate(filled.fileno(), filled.tell(), folder.f_bavail * folder.f_frsize - leaving)
    return file
