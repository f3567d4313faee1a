"""The supervisor: the container's main process, and the parent of Patroni.

Invariant: it exits only after all other processes of the pod. It is PID 1 or, without a PID namespace, a child
subreaper. So it adopts every orphan, and having no children proves that no process is left.

* SIGTERM, SIGINT and SIGQUIT are forwarded as SIGTERM: Patroni stops PostgreSQL cleanly and releases the leader lock.
  A primary first writes a checkpoint, unless a second signal arrives. The only timeout is the pod's grace period,
  which the node enforces.
* SIGHUP or a changed certificate makes Patroni reload. SIGURG starts the programs that are due, and a cycle of Patroni.
* If Patroni dies, the postmaster is stopped at once, and then all other processes. The supervisor exits with Patroni's
  status, so that the node restarts the container.
* If Patroni hangs until its leader lock is about to expire, all processes are stopped in the same way. ``watchdog``
  decides if the container exits or starts them again itself.
* SIGUSR1 stops Patroni and PostgreSQL cleanly and re-executes the pod's main program (``reexec``). So does a system
  identifier that differs from the DCS (``upgrade``). The container keeps running, so clients never wait for a back-off.
* If the supervisor is killed, the kernel sends SIGTERM to Patroni.

It runs for the life of every pod, so it is a separate program that imports only what its children share (``children``).
``entry`` executes it with Patroni's environment.
"""

from __future__ import annotations

import contextlib
import ctypes
import logging
import os
import signal
import sys
import time
from collections.abc import Sequence
from pathlib import Path

from pgherd_instance import LOG_FORMAT
from pgherd_instance.postgres import postmaster
from pgherd_instance.supervisor import helper_processes
from pgherd_instance.supervisor.helper_processes import Checkpoint, Helper
from pgherd_instance.system import (
    children,
    processes,
    reexec,
    signals,
    supervision,
    termination_log,
    volume_lock,
    watchdog,
)
from pgherd_instance.system.signals import STOP, bound_to_this
from pgherd_instance.system.volume import VolumeLayout

logger = logging.getLogger("pgherd_instance.supervise")

PR_SET_CHILD_SUBREAPER = 36
Version = tuple[int, ...]
CERTIFICATE_INTERVAL = 10.0
# Limits how long a primary outlives its deadline after the machine was suspended, which stops the kernel's timers.
DEADLINE_INTERVAL = 1.0
KILL_TIMEOUT = 10.0
RECORD_TIMEOUT = 60.0
"""Fixed, because a deletion waits. Without the record, it only keeps the volumes."""
HUNG = -1
"""Stands for the exit status of a Patroni that the watchdog killed."""


def main(arguments: Sequence[str]) -> int:
    """``DATA PATRONI_YML [CERTIFICATE...]``. Return the exit status of the container."""
    logging.basicConfig(level=logging.INFO, format=LOG_FORMAT)
    data, patroni_yml, *certificates = map(Path, arguments)
    children.load_shared()
    with contextlib.suppress(OSError):
        supervision.pid_file(patroni_yml).write_text(str(os.getpid()))
    status = run(["pgherd_instance.patroni", str(patroni_yml)], data, certificates)
    if status == 0 and VolumeLayout(data).archiver.exists() and not (data / "standby.signal").exists():
        _record_archived_end()
    return status


def _record_archived_end() -> None:
    # Imported on demand: only a primary that has shut down needs it.
    import subprocess

    with contextlib.suppress(subprocess.TimeoutExpired):
        command = [sys.executable, "-m", "pgherd_instance", "record-archived-end"]
        subprocess.run(command, check=False, timeout=RECORD_TIMEOUT)


def run(command: Sequence[str], data: Path, certificates: Sequence[Path]) -> int:
    """Run Patroni until it exits, and return the exit status for this process.

    ``command`` follows ``python -m``, and ``data`` is the data directory. A change to one of the ``certificates`` makes
    Patroni reload.
    """
    signals.hold()
    volume_lock.hold(data)
    given = reexec.given()
    libc = ctypes.CDLL(None, use_errno=True)
    libc.prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    if postmaster.stop(data):
        logger.warning("stopped a PostgreSQL server left by an earlier run")
    layout = VolumeLayout(data)
    deadline = watchdog.Deadline.create()
    versions = _versions(certificates)
    patroni = children.start(command, bound_to_this(), {watchdog.VARIABLE: str(deadline.file)}, deadline.file)
    status, gently = _wait(patroni.pid, certificates, versions, deadline, helper_processes.of_this_pod(layout))
    _stop_remaining(data, gently=gently or status == reexec.OTHER_DATA)
    if gently or status == reexec.OTHER_DATA:
        # The shutdown ended the running backup, if any. The next one starts without a delay.
        with contextlib.suppress(OSError):
            layout.backup_attempt.unlink()
    if status == HUNG:
        if given and watchdog.restart_may_be_delayed():
            logger.warning("starting Patroni again in this container, because Kubernetes could delay a new container")
            reexec.start(given, other_data=False)
        return 128 + signal.SIGKILL
    if given and status in (reexec.OTHER_DATA, reexec.REQUESTED):
        reexec.start(given, other_data=status == reexec.OTHER_DATA)
    return 0 if gently and status in (0, 128 + signal.SIGTERM) else status or 1


def _wait(
    patroni: int,
    certificates: Sequence[Path],
    versions: list[Version],
    deadline: watchdog.Deadline,
    helpers: Sequence[Helper],
) -> tuple[int, bool]:
    """Supervise Patroni. Return (its shell-style exit status, True if PostgreSQL may shut down cleanly)."""
    asked = restarting = False
    checkpoint: Checkpoint | None = None
    while True:
        status = _reap(patroni)
        if status is not None:
            if restarting:
                return reexec.REQUESTED, True
            if not asked and status != reexec.OTHER_DATA:
                reason = termination_log.read()
                logger.error("Patroni exited unexpectedly with status %d%s", status, f". {reason}" if reason else "")
            # No later signal would stop a main program that starts again, because the node sends only one.
            return 0 if asked and status == reexec.OTHER_DATA else status, asked
        time_left = deadline.get() - watchdog.now()
        if time_left <= 0:
            logger.error("Patroni did not renew the leader lock in time; stopping PostgreSQL before a failover")
            os.kill(patroni, signal.SIGKILL)
            is_stopping = asked and not restarting
            return 128 + signal.SIGKILL if is_stopping else HUNG, False
        if checkpoint is not None and not checkpoint.is_worth_waiting_for():
            checkpoint = None
            os.kill(patroni, signal.SIGTERM)
        for helper in () if asked else helpers:
            helper.tick()
        has_deadline = time_left != watchdog.NEVER or checkpoint is not None
        number = signals.wait(min(time_left, DEADLINE_INTERVAL) if has_deadline else CERTIFICATE_INTERVAL)
        if number in STOP:
            if not asked:
                logger.info("stopping: Patroni stops PostgreSQL and releases the leader lease")
            is_primary = deadline.get() != watchdog.NEVER
            checkpoint = Checkpoint() if is_primary and not asked else None
            asked, restarting = True, False
            if checkpoint is None:
                os.kill(patroni, signal.SIGTERM)
        elif number == signals.RESTART and not asked:
            logger.info("restarting: shutting down Patroni and PostgreSQL")
            asked = restarting = True
            os.kill(patroni, signal.SIGTERM)
        elif number in (signal.SIGHUP, supervision.WAKE):
            os.kill(patroni, number)
        elif number is None and (now := _versions(certificates)) != versions:
            logger.info("the certificates have changed; reloading")
            os.kill(patroni, signal.SIGHUP)
            versions = now


def _versions(files: Sequence[Path]) -> list[Version]:
    """Return values that change when a file is written, or replaced through a link as in a mounted Secret."""
    found: list[Version] = []
    for file in files:
        try:
            state = file.stat()
        except OSError:
            # The file is being replaced. The next check will see it.
            found.append(())
        else:
            found.append((state.st_ino, state.st_size, state.st_mtime_ns))
    return found


def _reap(patroni: int) -> int | None:
    """Reap all dead children. Return Patroni's exit status if it is one of them."""
    status = None
    with contextlib.suppress(ChildProcessError):
        while True:
            pid, code = os.waitpid(-1, os.WNOHANG)
            if pid == 0:
                break
            if pid == patroni:
                exit_code = os.waitstatus_to_exitcode(code)
                status = exit_code if exit_code >= 0 else 128 - exit_code
    return status


def _stop_remaining(data: Path, *, gently: bool) -> None:
    """Stop the postmaster, then kill all remaining children.

    A paused Patroni exits without stopping PostgreSQL, which must not outlive the pod.
    """
    if postmaster.stop(data, gently=gently):
        logger.warning("PostgreSQL was still running without Patroni and has been stopped")
    deadline = time.monotonic() + KILL_TIMEOUT
    while remaining := processes.children(os.getpid()):
        for pid in remaining:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        # Only this signal: a request to stop must stay pending for a main program that starts again.
        signal.sigtimedwait({signal.SIGCHLD}, 0.2)
        _reap(0)
        if time.monotonic() > deadline:
            # A process in uninterruptible sleep cannot be killed. Keep waiting, so that the node notices.
            logger.error("processes %s do not exit", ", ".join(map(str, remaining)))
            deadline = time.monotonic() + KILL_TIMEOUT
