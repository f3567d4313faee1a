"""Runs a program whose exit status must not depend on its background threads."""

from __future__ import annotations

import atexit
import contextlib
import os
import sys
import threading
from collections.abc import Callable
from typing import NoReturn


def run(main: Callable[[], int]) -> NoReturn:
    """Exit with the result of ``main``.

    Python can crash if a daemon thread, such as one of Patroni's watches, runs while the interpreter is torn down. A
    command that succeeded would then look failed. So with such threads, the process ends right after its exit handlers.
    """
    status: int | None = None

    @atexit.register  # first, so that it runs last
    def skip_teardown() -> None:
        if status is not None and threading.active_count() > 1:
            for stream in (sys.stdout, sys.stderr):
                with contextlib.suppress(OSError, ValueError):
                    stream.flush()
            os._exit(status)

    try:
        status = main()
    except SystemExit as end:
        status = end.code if isinstance(end.code, int) else None
        raise
    sys.exit(status)
