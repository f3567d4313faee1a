"""Starts the supervisor's Python programs by a fork without exec, so that they share the memory of their libraries.

Each program would otherwise import its own copy, which takes about 15 MiB. Apart from that, a child behaves as if
``python -m`` had started it: it has its own command line, signals and logging, and none of the supervisor's files.

Invariants: the supervisor has no threads, and a child never returns into the supervisor's code.
"""

from __future__ import annotations

import atexit
import ctypes
import gc
import importlib
import logging
import os
import runpy
import signal
import sys
import threading
import traceback
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import NoReturn

from pgarchive.system import allocator

SHARED = (
    "argparse", "concurrent.futures.thread", "dataclasses", "google_crc32c", "gzip", "http.server", "lzma", "mmap",
    "msgspec", "patroni.utils", "psutil", "psycopg", "shlex", "tempfile", "urllib.request", "urllib3", "yaml",
)  # fmt: skip
"""Libraries of the programs. Some have one user only, but importing them here saves 5 MiB in the other children too.

``benchmarks/memory.py`` shows the effect of a change. None of them may start a thread.
"""
OWN = ("pgherd_instance", "pgarchive", "pgdiagnosis", "pgjobs")
"""Packages that each child imports again. A pod of ``pgherd up`` outlives updates, and must not mix two versions."""


class Child:
    """A forked program."""

    def __init__(self, pid: int) -> None:
        self.pid = pid
        self.returncode: int | None = None

    def poll(self) -> int | None:
        """Return None while the child runs."""
        if self.returncode is None:
            try:
                pid, status = os.waitpid(self.pid, os.WNOHANG)
                self.returncode = os.waitstatus_to_exitcode(status) if pid else None
            except ChildProcessError:
                # The supervisor has reaped it together with the orphans.
                self.returncode = 0
        return self.returncode


def load_shared() -> None:
    """Import the shared libraries. They are frozen, because a child's garbage collection would copy their pages."""
    allocator.share_one_heap()
    gc.disable()
    for name in SHARED:
        importlib.import_module(name)
    gc.freeze()
    gc.enable()
    allocator.trim()


def start(
    arguments: Sequence[str], begin: Callable[[], None], variables: Mapping[str, str] | None = None, file: int = -1
) -> Child:
    """Start ``python -m`` with these ``arguments``. Raises OSError.

    The child calls ``begin`` before its program. It gets additional ``variables``, and the descriptor ``file``.
    """
    _flush()
    if pid := os.fork():
        return Child(pid)
    status = 1
    try:
        os.environ.update(variables or {})
        _detach([sys.executable, "-m", *arguments], file)
        # This unblocks signals, so it comes last.
        begin()
        status = _run(arguments[0], arguments[1:])
    except BaseException:
        traceback.print_exc()
    finally:
        _exit(status)


def _detach(command: Sequence[str], file: int) -> None:
    """Drop what an exec would have dropped."""
    for descriptor in map(int, os.listdir("/proc/self/fd")):
        if descriptor > 2 and descriptor != file:
            os.closerange(descriptor, descriptor + 1)
    _set_command_line(command)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    logging.root.handlers.clear()
    logging.root.setLevel(logging.WARNING)
    for name in [name for name in sys.modules if name.partition(".")[0] in OWN]:
        del sys.modules[name]
    importlib.invalidate_caches()


def _set_command_line(command: Sequence[str]) -> None:
    """Overwrite the arguments that ``ps`` shows. They are cut to the length of the supervisor's."""
    # Fields 48 and 49 of proc_pid_stat(5). A sandboxed kernel may report 0.
    first, end = map(int, Path("/proc/self/stat").read_text().rpartition(")")[2].split()[45:47])
    if 0 < first < end:
        size = end - first
        ctypes.memmove(first, b"\0".join(map(os.fsencode, command))[: size - 1].ljust(size, b"\0"), size)


def _run(module: str, arguments: Sequence[str]) -> int:
    """Run the module as ``__main__``, and return its exit status."""
    sys.argv = [module, *arguments]
    try:
        runpy.run_module(module, run_name="__main__", alter_sys=True)
    except SystemExit as end:
        if isinstance(end.code, int | None):
            return end.code or 0
        sys.stderr.write(f"{end.code}\n")
        return 1
    return 0


def _exit(status: int) -> NoReturn:
    """End as the interpreter does, and as a child of ``multiprocessing``: await threads, then run exit handlers."""
    try:
        threading._shutdown()  # type: ignore[attr-defined]
        atexit._run_exitfuncs()
        _flush()
    finally:
        os._exit(status)


def _flush() -> None:
    for stream in (sys.stdout, sys.stderr):
        stream.flush()
