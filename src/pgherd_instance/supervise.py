"""The process above Patroni: the container's main process.

Invariant: this process ends only when no process of the pod is left. It is pid 1 of the container or, where there is no
process namespace, a child sub-reaper, so every orphan below becomes its child, and ``waitpid`` saying "no child" proves
that nothing is left.

* TERM, INT and QUIT reach Patroni as TERM: it stops PostgreSQL cleanly and releases the leader lease. No limit of our
  own: the pod's grace period is the limit, and the node enforces it.
* HUP reaches Patroni as HUP (reload), and so does a changed certificate.
* When Patroni dies by itself, the postmaster is ended at once (``postmaster``), then everything else, and this process
  ends with Patroni's status, so that the node starts the pod anew.
* If Patroni hangs until its leader lock is about to expire, all processes are stopped in the same way. ``watchdog``
  decides if the container exits or starts them again itself.
* USR1 starts everything anew: Patroni and PostgreSQL end in order, and this process turns into the pod's main program
  again, with the environment that the pod was given. So does a Patroni whose data are not those that the store names
  (``upgrade``). The container goes on, so no back-off of the node keeps clients waiting.
* When this process is killed, the kernel sends Patroni TERM.

It is there once per pod for the pod's whole life, so it is a program of its own that imports little (6 MB instead of
24): ``entry`` turns into it, with the environment that Patroni shall have.
"""

from __future__ import annotations

import contextlib
import ctypes
import logging
import os
import signal
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Protocol

from pgherd_instance import signals
from pgherd_instance.main import reexec, termination_log, volume_lock, watchdog
from pgherd_instance.main.backup_timer import BackupTimer
from pgherd_instance.main.helpers import Archiver, UpgradeHelper
from pgherd_instance.server import postmaster
from pgherd_instance.signals import STOP, bound_to_this

logger = logging.getLogger("pgherd_instance.supervise")
LOG_FORMAT = "%(asctime)s %(levelname)s %(name)s: %(message)s"

PR_SET_CHILD_SUBREAPER = 36
Version = tuple[int, ...]
LOOK_AT_CERTIFICATES = 10.0
# How long a primary may go on after its deadline when the whole machine was suspended: the kernel's timers stood still.
LOOK_AT_DEADLINE = 1.0
LAST_BREATH = 10.0
HUNG = -1
"""Stands for the exit status of a Patroni that the watchdog killed."""


class Helper(Protocol):
    """A program beside Patroni."""

    def look(self) -> None:
        """Start it when it is time."""


def main(arguments: Sequence[str]) -> int:
    """``DATA PATRONI_YML [CERTIFICATE...]``; returns the exit status of the container."""
    logging.basicConfig(level=logging.INFO, format=LOG_FORMAT)
    data, patroni_yml, *certificates = map(Path, arguments)
    return run([sys.executable, "-m", "pgherd_instance.patroni", str(patroni_yml)], data, certificates)


def run(command: Sequence[str], data: Path, certificates: Sequence[Path]) -> int:
    """Run Patroni until it ends; returns the exit status for this process.

    ``data`` is the data folder; a change of one of the ``certificates`` makes Patroni reload.
    """
    signals.hold()
    volume_lock.hold(data)
    given = reexec.given()
    libc = ctypes.CDLL(None, use_errno=True)
    libc.prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    if postmaster.end(data):
        logger.warning("a PostgreSQL of an earlier run was still there and has been stopped")
    child = bound_to_this()
    deadline = watchdog.Deadline.create()
    versions = _versions(certificates)
    environment = {**os.environ, watchdog.VARIABLE: str(deadline.file)}
    patroni = subprocess.Popen(command, preexec_fn=child, env=environment, pass_fds=[deadline.file])
    helpers = (Archiver(data, child), BackupTimer(data, child), UpgradeHelper(data, child))
    status, gently = _wait(patroni.pid, certificates, versions, deadline, helpers)
    patroni.returncode = status
    _end_the_rest(data, gently=gently or status == reexec.OTHER_DATA)
    if status == HUNG:
        if given and watchdog.restart_may_be_delayed():
            logger.warning("starting Patroni again in this container, because Kubernetes could delay a new container")
            reexec.start(given, other_data=False)
        return 128 + signal.SIGKILL
    if given and status in (reexec.OTHER_DATA, reexec.ASKED_FOR):
        reexec.start(given, other_data=status == reexec.OTHER_DATA)
    return 0 if gently and status in (0, 128 + signal.SIGTERM) else status or 1


def _wait(
    patroni: int,
    certificates: Sequence[Path],
    versions: list[Version],
    deadline: watchdog.Deadline,
    helpers: Sequence[Helper],
) -> tuple[int, bool]:
    """(Patroni's status as a shell would say it, whether PostgreSQL may take its time to end)."""
    asked = starts_anew = False
    while True:
        status = _reap(patroni)
        if status is not None:
            if starts_anew:
                return reexec.ASKED_FOR, True
            if not asked:
                reason = termination_log.left()
                logger.error("Patroni ended by itself with status %d%s", status, f". {reason}" if reason else "")
            return status, asked
        time_left = deadline.get() - watchdog.now()
        if time_left <= 0:
            logger.error("Patroni did not renew the leader lock in time; PostgreSQL ends before another member leads")
            os.kill(patroni, signal.SIGKILL)
            is_stopping = asked and not starts_anew
            return 128 + signal.SIGKILL if is_stopping else HUNG, False
        for helper in () if asked else helpers:
            helper.look()
        number = signals.wait(LOOK_AT_CERTIFICATES if time_left == watchdog.NEVER else min(time_left, LOOK_AT_DEADLINE))
        if number in STOP:
            if not asked:
                logger.info("stopping: Patroni stops PostgreSQL and releases the leader lease")
            asked, starts_anew = True, False
            os.kill(patroni, signal.SIGTERM)
        elif number == signals.ANEW and not asked:
            logger.info("starting anew: Patroni and PostgreSQL end in order")
            asked = starts_anew = True
            os.kill(patroni, signal.SIGTERM)
        elif number == signal.SIGHUP:
            os.kill(patroni, signal.SIGHUP)
        elif number is None and (now := _versions(certificates)) != versions:
            logger.info("the certificates have changed; reloading")
            os.kill(patroni, signal.SIGHUP)
            versions = now


def _versions(files: Sequence[Path]) -> list[Version]:
    """Differs when a file was written or replaced; a mounted Secret is replaced by way of a link."""
    found: list[Version] = []
    for file in files:
        try:
            state = file.stat()
        except OSError:
            # Being replaced at this moment; the next look sees it.
            found.append(())
        else:
            found.append((state.st_ino, state.st_size, state.st_mtime_ns))
    return found


def _reap(patroni: int) -> int | None:
    """Collect every dead child; Patroni's status when it is among them."""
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


def _end_the_rest(data: Path, *, gently: bool) -> None:
    """Until there is no child: first the postmaster as it wants to be ended, then whatever else there is.

    A paused Patroni ends without stopping PostgreSQL; the pod still ends, so PostgreSQL has to.
    """
    if postmaster.end(data, gently=gently):
        logger.warning("PostgreSQL was still running without Patroni and has been stopped")
    deadline = time.monotonic() + LAST_BREATH
    while children := postmaster.children(os.getpid()):
        for pid in children:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        # Only this signal: a request to stop must stay pending for a main program that starts again.
        signal.sigtimedwait({signal.SIGCHLD}, 0.2)
        _reap(0)
        if time.monotonic() > deadline:
            # A process in uninterruptible sleep can't be ended by anyone; the node sees it.
            logger.error("processes %s do not end", ", ".join(map(str, children)))
            deadline = time.monotonic() + LAST_BREATH


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
