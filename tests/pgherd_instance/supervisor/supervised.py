"""A supervisor with a shell script in place of Patroni."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from tests.support.host.polling import eventually

PATIENCE = 120
SHELL = """
import os, sys
from pgherd_instance.system import watchdog
os.set_inheritable(int(os.environ[watchdog.VARIABLE]), True)
os.execl("/bin/sh", "sh", "-c", sys.argv[1])
"""
SUPERVISOR = """
import sys
from pathlib import Path
from pgherd_instance.supervisor import loop
folder = Path(sys.argv[1])
sys.exit(loop.run(["shell", sys.argv[2]], folder / "data", [folder / "crt"]))
"""


@contextlib.contextmanager
def supervised(folder: Path, script: str) -> Iterator[subprocess.Popen[bytes]]:
    """Start the supervisor as nohup would. Signals that are ignored outside must still work inside."""
    (folder / "shell.py").write_text(SHELL)
    process = subprocess.Popen(
        ["/bin/sh", "-c", "trap '' HUP INT; exec \"$@\"", "sh", sys.executable, "-c", SUPERVISOR, str(folder), script],
        cwd=folder,
        stderr=(folder / "log").open("wb"),
    )
    try:
        yield process
    finally:
        for pid in [process.pid, *(int(file.read_text() or 0) for file in folder.glob("orphan"))]:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        process.wait()


def wait_for(file: Path) -> str:
    eventually(lambda: file.exists() and file.read_text().endswith("\n"), f"{file} is written")
    return file.read_text().strip()
