"""Defers SIGTERM while Patroni acquires or releases a lock.

Patroni's handler raises SystemExit wherever the main thread happens to be. Right after an acquisition, this leaves the
lock held forever. If it is the lock of the log queue, Patroni hangs after PostgreSQL has stopped, until the pod's grace
period of five minutes ends. The proper place for this fix is ``patroni.daemon``.
"""

from __future__ import annotations

import logging
import queue
import signal
import sys
import threading
from types import FrameType
from typing import Any

TAKE_LOCKS = frozenset({logging.__file__, queue.__file__, threading.__file__})
"""Standard modules that acquire locks in several steps."""
WAITS = frozenset({"wait", "_wait_for_tstate_lock"})
"""Functions in those modules that may block for long. They release their locks when interrupted."""
DELAY = 0.001
"""Seconds by which the signal is deferred."""


def install() -> None:
    """Patch Patroni before it sets its signal handlers."""
    from patroni.daemon import AbstractPatroniDaemon

    assert callable(AbstractPatroniDaemon.sigterm_handler)
    AbstractPatroniDaemon.sigterm_handler = _end


def _end(daemon: Any, _number: int, frame: FrameType | None) -> None:
    while frame is not None and frame.f_code is _end.__code__:  # the signal came again while it was being handled
        frame = frame.f_back
    if frame is not None and frame.f_code.co_filename in TAKE_LOCKS and frame.f_code.co_name not in WAITS:
        signal.signal(signal.SIGALRM, daemon.sigterm_handler)
        signal.setitimer(signal.ITIMER_REAL, DELAY)
    elif daemon.api_sigterm():
        sys.exit()
