"""The lock that allows one upgrade per member at a time, and the marker files of the upgrade directory."""

from __future__ import annotations

import contextlib
import fcntl
import os
import signal
import time
from collections.abc import Iterator
from pathlib import Path
from typing import IO

SLOTS = "pgherd_upgrade_"
"""Prefix of the lock holder's replication slots. They outlive it only while the old version replicates from the new."""
FOLLOWS = "follows.json"
"""File that exists during that replication (:mod:`pgherd_instance.logical_upgrade.rollback`)."""
CATCHES_UP, FOLLOWING = "catches up", "follows"
"""States in which a rollback loses nothing; the operator compares them. Any other state explains why it would."""
COPY = "copy"
"""File with the name of the directory that holds a replica's copy of the new version."""
PUBLISHED = "published"
"""File that exists while an upgrade has slots and objects in the databases."""

TRIES = 5
"""Attempts to take the lock, because :func:`is_held` holds it briefly."""


@contextlib.contextmanager
def held(folder: Path) -> Iterator[bool]:
    """Hold the lock of the upgrade directory. Yields False if another program has it."""
    folder.mkdir(mode=0o700, exist_ok=True)
    with (folder / "lock").open("a") as file:
        is_alone = any(_take(file, fcntl.LOCK_EX) for _ in range(TRIES))
        if is_alone:
            file.truncate(0)
            file.write(str(os.getpid()))
            file.flush()
        yield is_alone


def end_holder(folder: Path) -> None:
    """Ask the lock holder to cancel and clean up."""
    if is_held(folder):
        os.kill(int((folder / "lock").read_text()), signal.SIGTERM)


def _take(file: IO[str], kind: int) -> bool:
    try:
        fcntl.flock(file, kind | fcntl.LOCK_NB)
    except BlockingIOError:
        time.sleep(0.01)
        return False
    return True


def needs_slots(folder: Path) -> bool:
    """Return True if the upgrade's slots are still needed."""
    return (folder / FOLLOWS).exists() or is_held(folder)


def is_held(folder: Path) -> bool:
    """Return True if a program is preparing an upgrade."""
    try:
        with (folder / "lock").open() as file:
            return not _take(file, fcntl.LOCK_SH)
    except OSError:
        return False
