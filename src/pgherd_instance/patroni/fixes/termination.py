"""Makes SIGTERM end Patroni at any moment.

Patroni's handler raises SystemExit wherever the main thread happens to be. In two places, Patroni then hangs until the
pod's grace period of five minutes ends:

* Right after it has acquired a lock, such as that of the log queue, the lock stays held. The signal is deferred there.
* During its start, the REST API's threads wait forever for those that were not created yet. The process exits at once
  instead, because it has not started PostgreSQL or changed the DCS.

The proper place for these fixes is ``patroni.daemon``.
"""

from __future__ import annotations

import logging
import os
import queue
import signal
import sys
import threading
from types import FrameType
from typing import Any

from pgherd_instance.system.patching import replace

TAKE_LOCKS = frozenset({logging.__file__, queue.__file__, threading.__file__})
"""Standard modules that acquire locks in several steps."""
WAITS = frozenset({"wait", "_wait_for_tstate_lock"})
"""Functions in those modules that may block for long. They release their locks when interrupted."""
DELAY = 0.001
"""Seconds by which the signal is deferred."""


def install() -> None:
    replace("patroni.daemon.AbstractPatroniDaemon.sigterm_handler", _end)


def _end(daemon: Any, _number: int, frame: FrameType | None) -> None:
    if not _has_started(daemon):
        os._exit(0)
    while frame is not None and frame.f_code is _end.__code__:  # the signal came again while it was being handled
        frame = frame.f_back
    if frame is not None and frame.f_code.co_filename in TAKE_LOCKS and frame.f_code.co_name not in WAITS:
        signal.signal(signal.SIGALRM, daemon.sigterm_handler)
        signal.setitimer(signal.ITIMER_REAL, DELAY)
    elif daemon.api_sigterm():
        sys.exit()


def _has_started(daemon: Any) -> bool:
    """Patroni starts its logger's thread just before its first cycle."""
    return hasattr(daemon, "logger") and daemon.logger.ident is not None
