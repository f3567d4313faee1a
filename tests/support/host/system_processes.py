"""Starts local processes with a log, inspects them and stops them by pid."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path


@dataclass
class Process:
    """A process with its log. ``kill`` sends SIGKILL only to that process."""

    command: list[str]
    log: Path
    environment: Mapping[str, str]
    running: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        """Linux shares the CPUs by session, and each PostgreSQL process has one. In pytest's, a server would starve."""
        with self.log.open("ab") as log:
            self.running = subprocess.Popen(
                self.command,
                stdout=log,
                stderr=log,
                stdin=subprocess.DEVNULL,
                env={**os.environ, **self.environment},
                start_new_session=True,
            )

    def kill(self) -> None:
        assert self.running is not None
        self.running.kill()
        self.running.wait()

    def ended(self) -> bool:
        return self.running is None or self.running.poll() is not None

    def idle(self, seconds: float = 1.0) -> bool:
        """True if the process neither ran nor waited for a CPU during these seconds, apart from a heartbeat."""
        with contextlib.suppress(OSError):  # it has ended
            before, begin = self._busy(), time.monotonic()
            time.sleep(seconds)
            return self._busy() - before < 0.05 * (time.monotonic() - begin)
        return False

    def _busy(self) -> float:
        """Return the seconds that all its threads ran or waited for a CPU."""
        assert self.running is not None
        total = 0
        for thread in Path(f"/proc/{self.running.pid}/task").iterdir():
            on_processor, waiting, _ = (thread / "schedstat").read_text().split()
            total += int(on_processor) + int(waiting)
        return total / 1e9

    def stop(self, number: int = signal.SIGTERM) -> None:
        if self.running is None or self.running.poll() is not None:
            return
        self.running.send_signal(number)
        try:
            self.running.wait(60)
        except subprocess.TimeoutExpired:
            self.kill()


REFUSED, NO_ANSWER = 1, 3
"""Exit codes of pgherd that a restart may fix (``pgherd.cli.failures``)."""


@dataclass
class Kept(Process):
    """A process that is restarted after an expected exit, as in a Deployment.

    An operator exits if its Lease expires on a busy machine or without an API server. After a crash it is not
    restarted, so that the test notices.
    """

    def start(self) -> None:
        super().start()
        threading.Thread(target=self._keep, args=(self.running,), daemon=True).start()

    def _keep(self, process: subprocess.Popen[bytes]) -> None:
        if process.wait() in (REFUSED, NO_ANSWER) and self.running is process:
            time.sleep(1)
            if self.running is process:
                self.start()

    def kill(self) -> None:
        killed, self.running = self.running, None
        assert killed is not None
        killed.kill()
        killed.wait()

    def stop(self, number: int = signal.SIGTERM) -> None:
        stopped, self.running = self.running, None
        if stopped is not None:
            once = Process(self.command, self.log, self.environment, stopped)
            once.stop(number)


def command_lines(pids: Sequence[int]) -> dict[int, str]:
    """Return pid → command line of those that are still running."""
    found = {}
    for pid in pids:
        with contextlib.suppress(OSError):
            words = Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
            found[pid] = b" ".join(words).decode(errors="replace").strip()
    return found


def without_forks(lines: Mapping[int, str]) -> dict[int, str]:
    """Leave out the processes that have ended, or that still have their parent's command line.

    A new PostgreSQL backend looks like the postmaster until it has read the client's startup packet.
    """
    found = {}
    for pid, line in lines.items():
        with contextlib.suppress(OSError):
            parent = int(Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[1])
            if lines.get(parent) != line:
                found[pid] = line
    return found


def kill_at_once(pids: Sequence[int]) -> None:
    """Suspend all processes and then kill them, so that none sees another die."""
    signal_all(pids, signal.SIGSTOP)
    signal_all(pids, signal.SIGKILL)


def signal_all(pids: Sequence[int], number: signal.Signals) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)
