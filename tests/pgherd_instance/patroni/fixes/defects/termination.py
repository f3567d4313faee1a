"""Patroni hangs if SIGTERM arrives while it creates its thread pool

## What happens

Until the shutdown guard is armed, `sigterm_handler` raises `SystemExit` wherever the main thread is. In the constructor
of `PatroniThreadPoolExecutor`, the first threads then wait forever for those that were not created yet. They are not
daemon threads, so the process stays until it is killed.

## What should happen

SIGTERM ends a Patroni that is still starting.

## A possible fix

Call `os._exit` in the handler until the guard is armed. Patroni has not started PostgreSQL by then.
"""

from __future__ import annotations

import os
import signal
import threading

from harness import Setting, main
from patroni.daemon import AbstractPatroniDaemon
from patroni.log import PatroniLogger
from patroni.thread_pool import PatroniThreadPoolExecutor


class Daemon(AbstractPatroniDaemon):
    _run_cycle = _shutdown = None


def the_first_threads_wait_for_the_others(_: Setting) -> bool:
    """Patroni's constructor creates the REST API's threads, and each waits until all of them exist."""

    class InterruptedPool(PatroniThreadPoolExecutor):
        def submit(self, *arguments: object) -> None:
            super().submit(*arguments)
            signal.raise_signal(signal.SIGTERM)

    if (child := os.fork()) == 0:
        try:
            Daemon({}, PatroniLogger())
            InterruptedPool(max_workers=2)
        except SystemExit:
            waiting = [thread for thread in threading.enumerate()[1:] if not thread.daemon]
            os._exit(1 if waiting else 0)
        os._exit(2)
    status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    assert status != 2, "the signal was ignored"
    return status == 1


CASES = (the_first_threads_wait_for_the_others,)
NEEDS = ()

if __name__ == "__main__":
    main(__doc__, CASES, NEEDS)
