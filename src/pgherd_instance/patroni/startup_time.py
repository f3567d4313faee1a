"""Shortens the start of PostgreSQL.

Patroni starts PostgreSQL through a new interpreter, so that the postmaster is not its child. That interpreter
imports all of Patroni for one function, which keeps the database down for half a second. Our replacement is in this
module, which imports almost nothing.
"""

from __future__ import annotations

import contextlib
import functools
import logging
import os
import subprocess
from collections.abc import Mapping, Sequence
from multiprocessing.connection import Connection

logger = logging.getLogger(__name__)

OOM_SCORE = "/proc/self/oom_score_adj"
OOM_MARGIN = 200
"""Added to the score of the postmaster's children. The maximum would make them the first victims of the whole node."""


def install() -> None:
    from pgherd_instance.system.patching import replace

    replace("patroni.postgresql.postmaster.pg_ctl_start", LAUNCH)


def hand_over_postmaster(
    patroni: Connection,
    command: Sequence[str],
    environment: Mapping[str, str],
    *,
    complaints: Connection | None = None,
) -> None:
    """Start the postmaster once ``patroni`` permits it, and send its PID. Kill it unless Patroni confirms the PID.

    ``complaints`` becomes its standard error. A running Patroni of an older version may call this: keep the signature.
    """
    os.setsid()
    with patroni:
        if not _agrees(patroni):
            return
        postmaster = _spawn(command, environment, complaints)
        if postmaster is None:
            return
        with contextlib.suppress(OSError):
            patroni.send(postmaster.pid)
        if not _agrees(patroni):
            postmaster.kill()


LAUNCH = functools.partial(hand_over_postmaster)
"""Patroni sends this to the new interpreter, with the keywords that it has at that time."""


def start_postmaster(
    answer: Connection,
    command: Sequence[str],
    environment: Mapping[str, str],
    *,
    complaints: Connection | None = None,
) -> None:
    """Start the postmaster for Patroni 4.1.5, which only waits for the PID, or None.

    Under localkube, such a Patroni keeps running while pgherd is updated, and finds this function by name.
    """
    os.setsid()
    with answer:
        postmaster = _spawn(command, environment, complaints)
        answer.send(None if postmaster is None else postmaster.pid)


def _spawn(
    command: Sequence[str], environment: Mapping[str, str], complaints: Connection | None
) -> subprocess.Popen[bytes] | None:
    try:
        stderr = None if complaints is None else complaints.fileno()
        return subprocess.Popen(command, env={**_sessions_die_first(), **environment}, stderr=stderr)
    except Exception:  # without an answer, Patroni 4.1.5 would wait forever
        logger.exception("cannot start %s", command[0])
        return None


def _agrees(patroni: Connection) -> bool:
    """Wait for Patroni's answer. If it dies instead, the pod's supervisor ends all processes that hold its pipe."""
    try:
        return patroni.recv() is True
    except (EOFError, OSError):
        return False


def _sessions_die_first() -> dict[str, str]:
    """Return the variables by which the kernel's OOM killer prefers a session to the postmaster and Patroni.

    A process may raise its score but not lower it (PostgreSQL documentation, "Linux Memory Overcommit").
    """
    try:
        with open(OOM_SCORE) as file:
            own = int(file.read())
    except OSError:
        return {}
    return {"PG_OOM_ADJUST_FILE": OOM_SCORE, "PG_OOM_ADJUST_VALUE": str(min(1000, own + OOM_MARGIN))}
