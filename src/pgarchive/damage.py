"""The record that a download found a backup damaged. No listing shows a changed byte.

It is stored with the backup, and counts only while the backup's objects are the same, so a repair ends it. It never
prevents a restore: the backup is no longer offered, but is still tried if there is no other.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Iterable
from contextlib import suppress

from pgarchive import proof
from pgarchive.archive import Archive
from pgarchive.errors import ArchiveError, Missing, Refused
from pgarchive.inventory import digest
from pgarchive.names import BackupName
from pgarchive.ownership.guard import is_own
from pgarchive.store import StoredObject

logger = logging.getLogger(__name__)

DOCUMENT = "damage.json"


def record(archive: Archive, backup: str, problem: str) -> None:
    """Store the result of a download; '' withdraws an earlier one. The reader may lack the right, so it never fails."""
    directory = BackupName.parse(backup).directory
    name = f"{directory}/{DOCUMENT}"
    try:
        if (problem or archive.store.stat(name)) and is_own(archive.store):
            document = {"problem": problem, "objects": _digest(archive.store.tree(directory))}
            archive.store.write(name, [json.dumps(document).encode()])
    except ArchiveError as error:
        logger.warning("cannot record the state of %s: %s", backup, error)


def read(archive: Archive, backup: str, objects: Iterable[StoredObject]) -> str:
    """Return the damage that was found in these objects of the backup, or ''. Raises Unavailable."""
    with suppress(Missing, Refused, ValueError, KeyError, TypeError):
        document = json.loads(archive.read(f"{BackupName.parse(backup).directory}/{DOCUMENT}"))
        if document["objects"] == _digest(objects):
            return str(document["problem"])
    return ""


def _digest(objects: Iterable[StoredObject]) -> str:
    return digest(one for one in objects if not one.name.endswith((DOCUMENT, proof.DOCUMENT, proof.NOT_TESTED)))
