"""The journal of a switch. Each phase is recorded before it begins, so recovery from a crash is unambiguous.

Before :attr:`Phase.LINKED` is recorded, recovery returns to the old data. After that, it continues to the new.
"""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from pathlib import Path
from typing import Any

from pgarchive.system.durability import sync
from pgherd_instance.generations.deletion import Cause, delete_generation
from pgherd_instance.system.volume import VolumeLayout
from pgherd_instance.system.whole_files import write_durably


class Kind(StrEnum):
    """The primary makes all kinds of switch but the last, and commits them in the DCS."""

    IN_PLACE = "in_place"
    LOGICAL = "logical"
    RESTORE = "restore"
    ROLLBACK = "rollback"
    """The rollback of a logical upgrade, which loses no rows."""
    JOIN = "join"
    """The DCS already names the other data, and this member only swaps it in (:mod:`join`)."""


class Phase(StrEnum):
    """The phases in order. The last two are final."""

    PAUSE = "pause"
    """Patroni is being paused. The old server is running."""
    STOP = "stop"
    """The old server stops, and the main program is re-executed."""
    LINK = "link"
    """The new data is being completed, for example by ``pg_upgrade``."""
    LINKED = "linked"
    """The new data is complete."""
    EXCHANGE = "exchange"
    """The directories are being renamed."""
    ANNOUNCE = "announce"
    """The data is in place. Its identifier has to be written to the DCS."""
    RETURN = "return"
    """The directories are swapped back: another member may lead with the old data, or the new server cannot start."""
    FINISH = "finish"
    """The new version is running. Extensions and statistics are being updated."""
    DONE = "done"
    FAILED = "failed"


@dataclass(frozen=True)
class Journal:
    """State of a switch. Its file must keep exactly its keys, or the previous release's image does not start.

    ``source`` and ``target`` are major versions, and ``identifiers`` their system identifiers. ``checkpoint`` is where
    the old primary stopped. ``keeper`` is the replica that keeps the old data. ``folders`` are the directories to swap.
    """

    phase: Phase
    source: str
    target: str
    kind: Kind = Kind.IN_PLACE
    identifiers: tuple[str, ...] = ()
    checkpoint: str = ""
    members: int = 1
    keeper: str = ""
    message: str = ""
    folders: tuple[str, ...] = ()
    operation: str = ""
    """The caller's name for this operation, repeated in every report."""
    target_time: str = ""
    """Target of a restore; empty for other kinds."""
    timeline: int = 0
    """Timeline on which the restored data continues."""
    beside: str = ""
    """Name of the directory that takes over; empty for ``VolumeLayout.new``."""

    def origin(self, layout: VolumeLayout) -> Path:
        """Return the directory of the data that takes over."""
        return layout.beside(self.beside) if self.beside else layout.new

    def exchange(self, origin: Path, aside: Path) -> Journal:
        """Return the entry for a swap: the data directory moves to ``aside``, and ``origin`` takes its place."""
        return replace(self, phase=Phase.EXCHANGE, folders=(origin.name, aside.name))

    def exchange_back(self, message: str) -> Journal:
        """Return the entry that undoes the swap."""
        return replace(self, phase=Phase.RETURN, folders=self.folders[::-1], message=message)

    def at(self, phase: Phase, message: str = "") -> Journal:
        return replace(self, phase=phase, message=message)


def read(layout: VolumeLayout) -> Journal | None:
    """Return the journal, or None if this member never took part in a switch."""
    try:
        written = _fields_of(json.loads(_file(layout).read_text()))
    except OSError:
        return None
    lists = {name: tuple(written[name]) for name in ("identifiers", "folders")}
    return Journal(**{**written, **lists, "phase": Phase(written["phase"]), "kind": Kind(written["kind"])})


def unfinished(layout: VolumeLayout) -> Journal | None:
    """Return the journal if the data directory must not be started as it is."""
    entry = read(layout)
    return None if entry is None or entry.phase in (Phase.FINISH, Phase.DONE, Phase.FAILED) else entry


def write(layout: VolumeLayout, journal: Journal) -> Journal:
    """Write the journal durably."""
    write_durably(_file(layout), json.dumps(_document_of(journal)))
    return journal


def _fields_of(document: dict[str, Any]) -> dict[str, Any]:
    """Return the fields of a :class:`Journal` for the content of its file, which has no key for the kind."""
    fields = dict(document)
    fields["target_time"] = fields.pop("moment")
    if fields.pop("logical"):
        kind = "rollback" if fields["beside"] else "logical"
    elif fields["target_time"]:
        kind = "restore"
    else:
        kind = "join" if fields["folders"] and not fields["identifiers"] else "in_place"
    return {**fields, "kind": kind}


def _document_of(journal: Journal) -> dict[str, Any]:
    """Return the content of the journal's file."""
    document = asdict(journal)
    document["moment"] = document.pop("target_time")
    document["logical"] = document.pop("kind") in ("logical", "rollback")
    return document


def exchange(layout: VolumeLayout, entry: Journal) -> None:
    """Swap the directories in the journal. Safe to repeat after a crash."""
    origin, aside = (layout.beside(name) for name in entry.folders)
    if origin.exists():
        # A pod that starts as root between the two renames creates an empty data directory.
        if layout.data.exists() and any(layout.data.iterdir()):
            delete_generation(aside, Cause.CONTINUED)
            layout.data.rename(aside)
        origin.rename(layout.data)
        sync(layout.root)


def _file(layout: VolumeLayout) -> Path:
    return layout.directory / "journal.json"
