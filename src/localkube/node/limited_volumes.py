"""Volumes limited to their claim's size, for testing full disks.

Each is a tmpfs mounted on the claim's directory, which requires root. It grows immediately with its claim. Its data is
lost on reboot.
"""

from __future__ import annotations

import os
import subprocess
from pathlib import Path


def provide(directory: Path, size: int) -> None:
    """Mount a volume of ``size`` bytes, or resize the existing one."""
    directory.mkdir(parents=True, exist_ok=True)
    if not os.path.ismount(directory):
        _run("mount", "-t", "tmpfs", "-o", f"size={size},mode=0777", "pgherd-volume", str(directory))
    elif _size(directory) != size:
        _run("mount", "-o", f"remount,size={size}", str(directory))


def remove(directory: Path) -> None:
    """Unmount the volume, which discards its data."""
    if os.path.ismount(directory):
        _run("umount", "--lazy", str(directory))


def _size(directory: Path) -> int:
    volume = os.statvfs(directory)
    return volume.f_blocks * volume.f_frsize


def _run(*command: str) -> None:
    subprocess.run(command, check=True, capture_output=True, timeout=30)
