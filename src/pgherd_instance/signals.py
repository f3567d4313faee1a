"""Signals are blocked and waited for, instead of handled.

Nothing can interrupt the code half-way then, and what comes before Patroni runs is not lost (process 1 of a container
would drop a TERM that it has no handler for).

How the supervisor's own programs begin.
"""

from __future__ import annotations

import ctypes
import math
import os
import signal
from collections.abc import Callable

STOP = frozenset({signal.SIGTERM, signal.SIGINT, signal.SIGQUIT})
ANEW = signal.SIGUSR1
"""Asks the main program to end PostgreSQL in order and to start anew (``upgrade``)."""
WATCHED = STOP | {signal.SIGCHLD, signal.SIGHUP, ANEW}


class _Timespec(ctypes.Structure):
    _fields_ = (("seconds", ctypes.c_long), ("nanoseconds", ctypes.c_long))


# glibc's sigset_t: one bit for each of 1,024 signals, the first is number 1.
_SIGNALS = (ctypes.c_uint64 * 16)(sum(1 << number - 1 for number in WATCHED))
_LIBC = ctypes.CDLL(None, use_errno=True)


def hold() -> None:
    """Block those that are waited for. Who started this may ignore some of them (``nohup``), and what is ignored never
    waits."""
    signal.pthread_sigmask(signal.SIG_BLOCK, WATCHED)
    for number in WATCHED:
        signal.signal(number, signal.SIG_DFL)


def wait(seconds: float) -> int | None:
    """The number of the next signal, or None after so many seconds, or earlier, when this process was stopped
    meanwhile.

    Python's ``signal.sigtimedwait`` returns a signal that nobody sent when the process was stopped for longer than the
    time-out (seen with 3.11: a HUP), so the C library is asked itself.
    """
    fraction, whole = math.modf(max(0.0, seconds))
    number = _LIBC.sigtimedwait(_SIGNALS, None, ctypes.byref(_Timespec(int(whole), int(fraction * 1e9))))
    return number if number > 0 else None


PR_SET_PDEATHSIG = 1


def bound_to_this() -> Callable[[], None]:
    """What a child does before its program: it hears signals, which are blocked here, and gets TERM when this process
    dies."""
    libc = ctypes.CDLL(None, use_errno=True)
    parent = os.getpid()

    def begin() -> None:
        libc.prctl(PR_SET_PDEATHSIG, signal.SIGTERM, 0, 0, 0)
        if os.getppid() != parent:
            os._exit(1)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, WATCHED)

    return begin
