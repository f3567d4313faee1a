"""The lock that allows one job at a time in a directory, and the marker files of the upgrade directory."""

from __future__ import annotations

import contextlib
import fcntl
import os
import time
from collections.abc import Iterator
from pathlib import Path
from typing import IO

from pgarchive.system.waiting import within

SLOTS = "pgherd_upgrade_"
"""Prefix of the lock holder's replication slots. They outlive it only while the old version replicates from the new."""
FOLLOWS = "follows.json"
"""File that exists during that replication (:mod:`pgherd_instance.jobs.logical_upgrade.rollback`)."""
CATCHES_UP, FOLLOWING = "catches up", "follows"
"""States in which a rollback loses nothing; the operator compares them. Any other state explains why it would."""
COPY = "copy"
"""File with the name of the directory that holds a replica's copy of the new version."""
PUBLISHED = "published"
"""File that exists while an upgrade has slots and objects in the databases."""
AWAITED = "awaited"
"""File that the lock holder also locks while it waits for the replication to the old version."""
FINISHING = "finishing"
"""File that is locked during the last step of an upgrade."""
UNFINISHED = "unfinished"
"""File that exists from the first attempt of that step until one succeeds."""

TRIES = 5
"""Attempts to take the lock, because :func:`is_held` holds it briefly."""


@contextlib.contextmanager
def held(directory: Path) -> Iterator[bool]:
    """Hold the lock of a directory. Yields False if another program has it."""
    directory.mkdir(mode=0o700, exist_ok=True)
    with (directory / "lock").open("a") as file:
        acquired = any(_take(file, fcntl.LOCK_EX) for _ in range(TRIES))
        if acquired:
            hand_to(directory, os.getpid())
        yield acquired


def hand_to(directory: Path, pid: int) -> None:
    """Record the process that holds the lock. A forked child inherits it."""
    (directory / "lock").write_text(str(pid))


def holder(directory: Path) -> int:
    """Return the PID of the last process that took the lock."""
    return int((directory / "lock").read_text())


def await_release(directory: Path, *, seconds: float) -> None:
    within(seconds, lambda: not is_held(directory), pause=0.05)


@contextlib.contextmanager
def locked(path: Path) -> Iterator[None]:
    """Wait for the lock of a file, and hold it."""
    path.parent.mkdir(mode=0o700, exist_ok=True)
    with path.open("a") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def awaiting_replication(directory: Path) -> contextlib.AbstractContextManager[None]:
    """Let the replication to the old version start although the caller holds the lock."""
    return locked(directory / AWAITED)


def excludes_replication(directory: Path) -> bool:
    """Return True while the lock holder may use the old data. A rollback stops the old server to take it over."""
    return is_held(directory) and not _is_locked(directory / AWAITED)


def _take(file: IO[str], kind: int) -> bool:
    try:
        fcntl.flock(file, kind | fcntl.LOCK_NB)
    except BlockingIOError:
        time.sleep(0.01)
        return False
    return True


def needs_slots(directory: Path) -> bool:
    """Return True if the upgrade's slots are still needed."""
    return (directory / FOLLOWS).exists() or is_held(directory)


def needs_finishing(directory: Path) -> bool:
    """Return True if the last step of a switch has failed or was killed."""
    return (directory / UNFINISHED).exists() and not _is_locked(directory / FINISHING)


def is_held(directory: Path) -> bool:
    """Return True if a job is running."""
    return _is_locked(directory / "lock")


def _is_locked(path: Path) -> bool:
    try:
        with path.open() as file:
            return not _take(file, fcntl.LOCK_SH)
    except OSError:
        return False
