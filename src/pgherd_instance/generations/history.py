"""The record in each data directory: the cluster's generations of data, and the switches between them.

Invariant: data gets its record before it is swapped in, and so before it accepts writes. The record continues that of
the data that served until then. So a switch that was aborted leaves no trace in the data that serves.

A base backup, ``pg_rewind`` and the :mod:`snapshot` of an upgrade copy the record from the leader. A replica from the
archive has the record of its backup, and a member that was down may lack switches too. The archive merges them all.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from pgarchive.control_file import stored_identifier
from pgarchive.history import Generation, History, SwitchKind
from pgherd_instance.system.volume import HISTORY, major_of
from pgherd_instance.system.whole_files import write_durably

logger = logging.getLogger(__name__)

UPGRADES = (SwitchKind.IN_PLACE, SwitchKind.LOGICAL)
"""The kinds of switch that carry all rows into the new data."""
_KEYS = ("identifiers", "replaces", "target_time", "has_unique_rows")
_IDENTIFIERS, _REPLACED = "pgherd.identifiers", "pgherd.replaced"
"""Files in which earlier versions kept parts of the record. They are read, and deleted at the next write."""
_RETURNED = "pgherd.returned"
"""File in which an earlier version noted the names of a rollback's records that the archive still lacks."""


@dataclass(frozen=True)
class Record:
    """The last switch of ``history`` leads to the generation of this data."""

    history: History = field(default_factory=History)
    identifiers: tuple[str, ...] = ()
    """All system identifiers of the cluster, including those from before its history was recorded. A member gives up
    its data for the leader's only if the leader has its identifier here."""
    replaces: str = ""
    """The identifier of the data that every member keeps, because any of them may have its latest rows."""
    target_time: str = ""
    """The target of the restore that replaced that data."""
    has_unique_rows: bool = True
    """False only in previous data whose rows an upgrade carried into the current data."""

    @classmethod
    def load(cls, read_file: Callable[[str], bytes]) -> Record:
        """``read_file`` returns a file of the data directory, or nothing if it is missing."""
        document: dict[str, Any] = {}
        history = History()
        try:
            if text := read_file(HISTORY):
                history, document = History.from_json(text), json.loads(text)
        except ValueError as error:
            logger.warning("%s is damaged, so the earlier switches of this data are unknown: %s", HISTORY, error)
        fields = _with_earlier_files(read_file, {key: document[key] for key in _KEYS if key in document})
        return cls(history, tuple(dict.fromkeys(fields.pop("identifiers", ()))), **fields)

    @classmethod
    def read(cls, data: Path) -> Record:
        """Read the record of a local directory."""
        return cls.load(lambda name: (data / name).read_bytes() if (data / name).exists() else b"")

    def write(self, data: Path) -> None:
        """Write the record durably."""
        document = {**self.history.document, **{key: getattr(self, key) for key in _KEYS}}
        write_durably(data / HISTORY, json.dumps(document))
        for name in (_IDENTIFIERS, _REPLACED):
            (data / name).unlink(missing_ok=True)


def _with_earlier_files(read_file: Callable[[str], bytes], recorded: dict[str, Any]) -> dict[str, Any]:
    """Return the ``recorded`` fields with what an earlier version has written into its own files."""
    fields = dict(recorded)
    if identifiers := read_file(_IDENTIFIERS).decode().split():
        fields["identifiers"] = [*fields.get("identifiers", ()), *identifiers]
        # Such a version wrote the list into each directory that it swapped in.
        fields["has_unique_rows"] = True
    if text := read_file(_REPLACED):
        replaced = json.loads(text)
        fields |= {"replaces": replaced["identifier"], "target_time": replaced["moment"]}
    return fields


def read(data: Path) -> History:
    """Return the history that a data directory knows; empty if it predates these records."""
    return Record.read(data).history


def upload_rollbacks(data: Path, upload: Callable[[list[str]], None]) -> None:
    """Pass the names in ``pgherd.returned`` to ``upload``, and delete the file if that succeeds."""
    if (file := data / _RETURNED).exists():
        upload(file.read_text().split())
        file.unlink()


def begin(data: Path) -> None:
    """Give the first data of a cluster its record. That of a clone or a standby cluster replaces its source's."""
    generation = Generation(str(stored_identifier(data)), int(major_of(data)))
    (data / _RETURNED).unlink(missing_ok=True)
    Record(History.begin(generation, datetime.now(UTC)), (generation.identifier,)).write(data)


def record_return(data: Path, archived: History) -> None:
    """Record a rollback in data from a backup, if the last of the ``archived`` switches leads to other data.

    The member that made the rollback has lost its record. The identifiers stay as they are, so that the other members
    keep the abandoned data.
    """
    record, restored = Record.read(data), Generation(str(stored_identifier(data)), int(major_of(data)))
    known = History.of((*record.history.switches, *archived.switches))
    if known.switches and (left := known.switches[-1].target).identifier != restored.identifier:
        replace(record, history=known.after(SwitchKind.ROLLBACK, left, restored, datetime.now(UTC))).write(data)


def record_switch(kind: SwitchKind, source: Generation, target: Generation, current: Path, origin: Path) -> None:
    """Record in the directory ``origin`` that it takes over from ``current``. No server may run on either."""
    left, entered = Record.read(current), Record.read(origin)
    history = left.history.after(kind, source, target, datetime.now(UTC), leaves_unique_rows=kind not in UPGRADES)
    identifiers = dict.fromkeys((*left.identifiers, *entered.identifiers, source.identifier, target.identifier))
    replace(entered, history=history, identifiers=tuple(identifiers), has_unique_rows=True).write(origin)
