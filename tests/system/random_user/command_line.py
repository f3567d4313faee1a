"""Runs ``pgherd`` commands as forks of a process that has already imported them.

A drill runs about forty commands, and each would spend most of its time on imports. This file is also that process: it
reads the words of one command per line, and answers with the exit status and the output.
"""

from __future__ import annotations

import gc
import importlib
import json
import os
import pkgutil
import runpy
import signal
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence

SECONDS = 600
"""A command that runs longer is ended."""
NOT_IMPORTED = ("__main__", "run", "console")


class CommandLine:
    """``environment`` selects the platform and the version of pgherd."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self.environment = environment
        # -P keeps this directory's modules from hiding others.
        command = [sys.executable, "-P", __file__]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        self._server = subprocess.Popen(command, env={**os.environ, **environment}, text=True, **pipes)

    def run(self, words: Sequence[str]) -> subprocess.CompletedProcess[str]:
        """Return the result, with both streams in ``stdout``. Raises TimeoutExpired."""
        print(json.dumps(words), file=self._server.stdin, flush=True)
        status, output = json.loads(self._server.stdout.readline())
        if status == -signal.SIGALRM:
            raise subprocess.TimeoutExpired(words, SECONDS, output)
        return subprocess.CompletedProcess(words, status, output)

    def close(self) -> None:
        self._server.kill()
        self._server.communicate()


def _serve() -> None:
    """Answer commands until the input ends. Each fork becomes ``pgherd``, and ends as that does."""
    for module in pkgutil.iter_modules(importlib.import_module("pgherd.cli").__path__):
        if module.name not in NOT_IMPORTED:
            importlib.import_module(f"pgherd.cli.{module.name}")
    gc.freeze()
    while line := sys.stdin.readline():
        with tempfile.TemporaryFile("w+") as output:
            if not (child := os.fork()):
                _become_pgherd(json.loads(line), output.fileno())
            status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
            output.seek(0)
            print(json.dumps([status, output.read()]), flush=True)  # noqa: T201


def _become_pgherd(words: Sequence[str], output: int) -> None:
    for stream, target in enumerate((os.open(os.devnull, os.O_RDONLY), output, output)):
        os.dup2(target, stream)
    signal.alarm(SECONDS)
    sys.argv[1:] = words
    runpy.run_module("pgherd.cli", run_name="__main__", alter_sys=True)
    sys.exit()


if __name__ == "__main__":
    _serve()
