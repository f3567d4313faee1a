"""Patroni exits on SIGTERM, whatever it is doing."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from threading import current_thread
from types import SimpleNamespace

import pytest

from pgherd_instance.patroni.fixes import termination

pytestmark = pytest.mark.system

PATIENCE = int(os.environ.get("PGHERD_PATIENCE", "240"))


def test_a_signal_during_the_start_leaves_no_waiting_threads() -> None:
    assert in_new_process("while_starting") == (0, "", "")


def test_a_signal_during_a_cycle_without_data_is_not_a_request_for_other_data() -> None:
    assert in_new_process("while_without_data") == (0, "the guard is notified", "")


def in_new_process(scenario: str) -> tuple[int, str, str]:
    """Run a function of this file in a process whose main thread receives the signals."""
    command = [sys.executable, __file__, scenario]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=PATIENCE)
    return done.returncode, done.stdout, done.stderr


def while_starting() -> None:
    """Patroni's constructor creates the REST API's threads, and each waits until all of them exist."""
    from patroni.daemon import AbstractPatroniDaemon
    from patroni.log import PatroniLogger
    from patroni.thread_pool import PatroniThreadPoolExecutor

    class InterruptedPool(PatroniThreadPoolExecutor):
        def submit(self, *arguments):
            super().submit(*arguments)
            os.kill(os.getpid(), signal.SIGTERM)

    class Daemon(AbstractPatroniDaemon):
        _run_cycle = _shutdown = None

    Daemon({}, PatroniLogger())
    InterruptedPool(max_workers=2)
    sys.exit("the signal was ignored")


def while_without_data() -> None:
    """The cluster has a system identifier, and the new member has none yet."""
    import patroni.postgresql  # noqa: F401 - Patroni's circular imports need this one first
    from patroni.daemon import AbstractPatroniDaemon
    from patroni.ha import Ha

    from pgherd_instance.patroni.features import upgrades

    class Daemon(AbstractPatroniDaemon):
        _run_cycle = _shutdown = None

    ha = Ha.__new__(Ha)
    ha.cluster, ha.state_handler = SimpleNamespace(initialize="7723835269219377190"), SimpleNamespace(sysid="")
    daemon = Daemon({}, current_thread())
    daemon._on_sigterm = lambda: sys.stdout.write("the guard is notified")  # as in Patroni.run
    signal.raise_signal(signal.SIGTERM)
    upgrades.exit_for_other_data(lambda _: daemon.check_shutdown(), ha)
    sys.exit("the signal was ignored")


if __name__ == "__main__":
    termination.install()
    globals()[sys.argv[1]]()
