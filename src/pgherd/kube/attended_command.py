"""Run a command in a container only as long as its caller is connected.

:func:`pgherd.kube.execute.attended` passes the text of this file to Python in the container. When an exec connection
breaks, Kubernetes closes stdin but leaves the command running. This program therefore watches its own stdin. It expects
the command's input, one byte that marks the input as complete, and then nothing until EOF.

Arguments: the input size in bytes, a cleanup command as JSON (may be empty) to run if the caller disconnects early, and
the command. If the input is truncated, the command never sees EOF, so ``psql`` does not run half a statement.
"""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
import sys
import threading
from typing import IO

BLOCK = 65536
GONE = 143
"""Exit status after the caller has disconnected."""


def feed(size: int, stdin: IO[bytes]) -> None:
    """Forward the input, close it if it is complete, and return when the caller disconnects."""
    while size and (block := os.read(0, min(size, BLOCK))):
        size -= len(block)
        with contextlib.suppress(BrokenPipeError):
            stdin.write(block)
    if os.read(0, 1):
        with contextlib.suppress(BrokenPipeError):
            stdin.close()
        while os.read(0, BLOCK):
            pass


def main(size: str, cleanup: str, *command: str) -> int:
    """Return the exit status of the command, as a shell would."""
    try:
        running = subprocess.Popen(command, stdin=subprocess.PIPE, bufsize=0)
    except OSError as error:
        sys.stderr.write(f"{command[0]}: {error.strerror}\n")
        return 127 if isinstance(error, FileNotFoundError) else 126
    stdin = running.stdin
    assert stdin is not None

    abandoned = threading.Event()

    def attend() -> None:
        feed(int(size), stdin)
        abandoned.set()
        running.kill()

    threading.Thread(target=attend, daemon=True).start()
    status = running.wait()
    if not abandoned.is_set():
        return status if status >= 0 else 128 - status
    if argv := json.loads(cleanup):
        subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, check=False)
    return GONE


if __name__ == "__main__":
    code = main(*sys.argv[1:])
    sys.stderr.flush()
    # A normal exit could block on the thread that still reads stdin.
    os._exit(code)
