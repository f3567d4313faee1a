"""Data that a member has set aside while it copies a leader that it cannot follow.

Invariant: until that copy is complete, the data can return. The leader may have the only copy of the data, and lose
it. So a member whose data directory is empty stops copying when its leader is gone, and waits in :mod:`join`.

Patroni imports this module, so it imports little.
"""

from __future__ import annotations

import json
import logging
from dataclasses import dataclass
from pathlib import Path

from pgarchive.system.durability import sync
from pgherd_instance.generations.deletion import Cause, delete_generation
from pgherd_instance.postgres.data_directory import delete_scratch
from pgherd_instance.system.volume import VolumeLayout, major_of
from pgherd_instance.system.whole_files import write_durably

logger = logging.getLogger(__name__)


@dataclass(frozen=True)
class Fallback:
    """``directory`` has the data. ``identifier`` and ``major`` describe the leader's data, which is being copied."""

    directory: Path
    identifier: str
    major: str


def find(layout: VolumeLayout) -> Fallback | None:
    """Return the data that is set aside, or None if there is none or the data directory is filled."""
    try:
        note = json.loads(layout.fallback_note.read_text())
    except FileNotFoundError:
        return None
    found = Fallback(layout.beside(note["directory"]), note["identifier"], note["major"])
    return found if major_of(found.directory) and not major_of(layout.data) else None


def record(layout: VolumeLayout, fallback: Fallback) -> None:
    """Write the note durably."""
    note = {"directory": fallback.directory.name, "identifier": fallback.identifier, "major": fallback.major}
    write_durably(layout.fallback_note, json.dumps(note))


def set_aside(layout: VolumeLayout, fallback: Fallback) -> None:
    """Move the data away, so that Patroni copies the leader. No server may run."""
    logger.warning("keeping the data of PostgreSQL %s; copying the leader", major_of(layout.data))
    record(layout, fallback)
    layout.data.rename(fallback.directory)
    sync(layout.root)


def take_back(layout: VolumeLayout, fallback: Fallback) -> None:
    """Undo :func:`set_aside`, and delete the unfinished copy."""
    logger.warning("returning to the data in %s", fallback.directory.name)
    delete_generation(layout.data, Cause.UNFINISHED)
    delete_scratch(layout.staging)
    fallback.directory.rename(layout.data)
    sync(layout.root)
    layout.fallback_note.unlink()


def release(layout: VolumeLayout) -> None:
    """Delete the data that was kept only for the time of the copy, if the data directory is filled."""
    if layout.fallback_note.exists() and major_of(layout.data):
        delete_generation(layout.fallback, Cause.REPLACED)
        layout.fallback_note.unlink()
