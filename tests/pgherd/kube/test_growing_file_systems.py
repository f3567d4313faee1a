"""Resizing a real file system on a loop device."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from pgherd.act.volumes import GROW

pytestmark = [pytest.mark.system, pytest.mark.skipif(os.geteuid() != 0, reason="only root mounts")]

ON_A_DISK = """
set -e
mkdir -p /home/postgres/pgdata
disk=$(losetup --find --show "$1")
trap 'umount /home/postgres/pgdata; losetup --detach "$disk"' EXIT
mount "$disk" /home/postgres/pgdata
truncate --size 64M "$1"
losetup --set-capacity "$disk"
sh -c "$2"
df --output=size --block-size=1M /home/postgres/pgdata | tail -n 1
"""
IN_MEMORY = 'mkdir -p /home/postgres/pgdata && mount -t tmpfs none /home/postgres/pgdata && sh -c "$2"'


def run(script: str, disk: Path) -> subprocess.CompletedProcess[str]:
    """Run in a separate mount namespace, so that the mounts end with it."""
    private = f"mount -t tmpfs none /home\n{script}"
    command = ["unshare", "--mount", "sh", "-c", private, "sh", str(disk), GROW]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def test_a_file_system_grows_to_the_size_of_its_volume(tmp_path: Path) -> None:
    disk = tmp_path / "disk"
    with disk.open("wb") as file:
        file.truncate(16 * 2**20)
    subprocess.run(["mkfs.ext4", "-q", disk], check=True, capture_output=True)
    done = run(ON_A_DISK, disk)
    if "Permission denied to resize" in done.stderr or "losetup:" in done.stderr:
        pytest.skip(f"the kernel does not permit it here: {done.stderr.splitlines()[-1]}")
    assert int(done.stdout.split()[-1]) > 50, done.stderr


def test_an_unsupported_file_system_is_reported(tmp_path: Path) -> None:
    done = run(IN_MEMORY, tmp_path)
    assert (done.returncode, done.stderr) == (1, "a file system of the kind tmpfs is not grown by resize2fs\n")
