"""One upgrade of a member at a time: whoever prepares one holds a lock for as long as it lives."""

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
"""Replication slots whose names begin so belong to the program that holds the lock, and are of no use after it, unless
the former version follows the new one."""
FOLLOWS = "follows.json"
"""The file that says so (:mod:`pgherd_instance.logical_upgrade.rollback`)."""
CATCHES_UP, FOLLOWING = "catches up", "follows"
"""States of former data that lose nothing. Any other one says why they do."""
COPY = "copy"
"""This one names the folder in which a replica has the version that will take over."""
PUBLISHED = "published"
"""This one is there as long as an upgrade has slots and definitions in the databases."""

TRIES = 5
"""Whoever only asks whether the lock is held has it for a moment."""


@contextlib.contextmanager
def held(folder: Path) -> Iterator[bool]:
    """Hold the lock of this folder, which is that of the upgrades; False when another program has it."""
    folder.mkdir(mode=0o700, exist_ok=True)
    with (folder / "lock").open("a") as file:
        is_alone = any(_take(file, fcntl.LOCK_EX) for _ in range(TRIES))
        if is_alone:
            file.truncate(0)
            file.write(str(os.getpid()))
            file.flush()
        yield is_alone


def end_holder(folder: Path) -> None:
    """Ask the program that holds the lock to give up, which it does in order."""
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
    """Whether slots with such a name are of use."""
    return (folder / FOLLOWS).exists() or is_held(folder)


def is_held(folder: Path) -> bool:
    """Whether a program that prepares an upgrade lives."""
    try:
        with (folder / "lock").open() as file:
            return not _take(file, fcntl.LOCK_SH)
    except OSError:
        return False
