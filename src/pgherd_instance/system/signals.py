"""Signals are blocked and awaited instead of handled.

This way no signal interrupts the code, and none is lost before Patroni runs: PID 1 of a container would drop a SIGTERM
that has no handler.
"""

from __future__ import annotations

import ctypes
import math
import os
import signal
import sys
from collections.abc import Callable

from pgherd_instance.system.supervision import WAKE

STOP = frozenset({signal.SIGTERM, signal.SIGINT, signal.SIGQUIT})
RESTART = signal.SIGUSR1
"""Asks the supervisor to shut PostgreSQL down cleanly and re-execute the main program (``upgrade``)."""
WATCHED = STOP | {signal.SIGCHLD, signal.SIGHUP, RESTART, WAKE}


class _Timespec(ctypes.Structure):
    _fields_ = (("seconds", ctypes.c_long), ("nanoseconds", ctypes.c_long))


# glibc's sigset_t: one bit for each of 1,024 signals, the first is number 1.
_SIGNALS = (ctypes.c_uint64 * 16)(sum(1 << number - 1 for number in WATCHED))
_LIBC = ctypes.CDLL(None, use_errno=True)


def hold() -> None:
    """Block the awaited signals. Also reset them: one that the parent ignores (``nohup``) might never be pending."""
    signal.pthread_sigmask(signal.SIG_BLOCK, WATCHED)
    for number in WATCHED:
        signal.signal(number, signal.SIG_DFL)


def exit_on_sigterm() -> None:
    """Make SIGTERM raise SystemExit, for a short program that is PID 1 of its container."""
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))


def wait(seconds: float) -> int | None:
    """Return the next signal, or None after the timeout. May return None early if the process was suspended.

    This calls the C library directly. If the process is suspended past the timeout, Python's ``signal.sigtimedwait``
    returns a signal that was never sent (SIGHUP in Python 3.11).
    """
    fraction, whole = math.modf(max(0.0, seconds))
    number = _LIBC.sigtimedwait(_SIGNALS, None, ctypes.byref(_Timespec(int(whole), int(fraction * 1e9))))
    return number if number > 0 else None


PR_SET_PDEATHSIG = 1


def bound_to_this() -> Callable[[], None]:
    """Return a ``preexec_fn`` that unblocks the child's signals and has it terminated when this process dies."""
    libc = ctypes.CDLL(None, use_errno=True)
    parent = os.getpid()

    def begin() -> None:
        libc.prctl(PR_SET_PDEATHSIG, signal.SIGTERM, 0, 0, 0)
        if os.getppid() != parent:
            os._exit(1)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, WATCHED)

    return begin
