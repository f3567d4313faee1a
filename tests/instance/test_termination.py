"""Patroni exits on SIGTERM, whatever it is doing."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from queue import Queue
from threading import Thread

TRIES = 100
"""With Patroni's own handler, about one signal in eight leaves the lock held."""


def test_no_lock_stays_taken() -> None:
    """This runs in a separate process, whose main thread receives the signals."""
    done = subprocess.run([sys.executable, __file__], capture_output=True, text=True, check=False)
    assert (done.stdout, done.stderr) == ("0 locks stay taken\n", "")


def main() -> None:
    from patroni.daemon import AbstractPatroniDaemon

    from pgherd_instance.patroni import termination

    termination.install()

    class Daemon(AbstractPatroniDaemon):
        def _run_cycle(self) -> None:
            """Logging does this for each line."""
            lines.put_nowait("")
            lines.get_nowait()

        def _shutdown(self) -> None:
            pass

    taken = 0
    for number in range(TRIES):
        lines: Queue[str] = Queue()
        daemon = Daemon({}, None)  # type: ignore[arg-type]
        thread = Thread(target=end_after, args=(number % 10 / 10_000,))
        try:
            thread.start()
            while True:
                daemon._run_cycle()
        except SystemExit:
            taken += not lines.mutex.acquire(timeout=1)
        thread.join()
    sys.stdout.write(f"{taken} locks stay taken\n")


def end_after(seconds: float) -> None:
    time.sleep(seconds)
    os.kill(os.getpid(), signal.SIGTERM)


if __name__ == "__main__":
    main()
