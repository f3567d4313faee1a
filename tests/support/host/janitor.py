"""Ends the processes of a test run and removes its folders when the run ends, even by Ctrl-C or SIGKILL.

Pods outlive their API server by design, so the run's own cleanup is not enough. The janitor is a process outside the
run's process group. It knows the run's children by a variable, and pods by the folders that the run has registered.
"""

from __future__ import annotations

import contextlib
import os
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

import psutil

RUN = "PGHERD_TEST_RUN"
"""The path of the file that lists the run's folders."""
_JANITORS: list[subprocess.Popen[bytes]] = []
"""Python warns if the object of a running process is collected."""


def watch() -> None:
    """Clean up when this process ends, unless it is part of a run that is already watched."""
    if RUN in os.environ:
        return
    handle, folders = tempfile.mkstemp(prefix="pgherd-run-")
    os.close(handle)
    run = os.pidfd_open(os.getpid())
    silent = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.DEVNULL)
    command = [sys.executable, __file__, folders, str(run)]
    _JANITORS.append(subprocess.Popen(command, pass_fds=[run], start_new_session=True, cwd="/", **silent))
    os.close(run)
    os.environ[RUN] = folders


def adopt(folder: Path) -> None:
    """Make the folder and the processes that use it part of the run."""
    watch()
    with Path(os.environ[RUN]).open("a") as folders:
        folders.write(f"{folder}\n")


def _belongs(process: psutil.Process, register: Path, folders: Sequence[str]) -> bool:
    """A process with a terminal is the developer's, such as a shell in a folder of a failed test."""
    environment = process.environ()
    if environment.get(RUN) == str(register):
        return True
    paths = [process.cwd(), *environment.values()]
    return process.terminal() is None and any(f"{path}/".startswith(tuple(folders)) for path in paths)


def _kill_leftovers(register: Path, folders: Sequence[str]) -> bool:
    """Return True if there was one."""
    found = False
    for process in psutil.process_iter():
        with contextlib.suppress(psutil.Error, OSError):
            if process.status() != psutil.STATUS_ZOMBIE and _belongs(process, register, folders):
                process.send_signal(signal.SIGKILL)
                found = True
    return found


def _remove(folder: str) -> None:
    mounts = [mount.mountpoint for mount in psutil.disk_partitions(all=True) if mount.mountpoint.startswith(folder)]
    for mount in sorted(mounts, reverse=True):
        subprocess.run(["umount", "--lazy", mount], check=False)
    shutil.rmtree(folder, ignore_errors=True)


def _clean_up_after(run: int, register: Path) -> None:
    select.select([run], [], [])
    while _kill_leftovers(register, folders := [f"{line}/" for line in register.read_text().splitlines()]):
        time.sleep(0.1)
    if not os.environ.get("PGHERD_KEEP"):
        for folder in filter(os.path.isdir, folders):
            _remove(folder)
    register.unlink()


if __name__ == "__main__":
    _clean_up_after(int(sys.argv[2]), Path(sys.argv[1]))
