"""The result of a backup's last restore test, stored and deleted with the backup.

WAL-G ignores unknown objects in a backup's directory.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from itertools import compress
from typing import Any

from pgarchive.archive import Archive
from pgarchive.errors import Damaged, Missing
from pgarchive.names import BackupName
from pgarchive.sentinel import Backup
from pgarchive.store.concurrency import each

DOCUMENT = "proof.json"
NOT_TESTED = "not-tested.txt"
"""The reason why the last test could not run. It is not in ``DOCUMENT``, where older versions reject unknown keys."""
_WRONGLY_BLAMED = re.compile(
    r"the volume has \d+ MB free, too little|\S+ is stored, but cannot be restored before the WAL file"
    r"|pg_(?:amcheck|verifybackup): status -"
    r'|(?:pg_verifybackup: )+error: "tablespace_map" is present in the manifest but not on disk$'
    r"|tablespace_map is missing, or"
    r"|(?:a table cannot be read|pg_amcheck): (?!.*, block \d).*(?:has not been populated|could not access file"
    r"|could not load library|No space left on device|out of (?:shared )?memory"
    r"|invalid database|is not currently accepting)",
    re.DOTALL,
)
"""Problems that pgherd 0.1 stored although they were the checker's, or no problem at all."""


@dataclass(frozen=True)
class Proof:
    """Result of a restore test. ``problem`` is empty if it passed; ``seconds`` is its duration."""

    finished: datetime
    seconds: int
    problem: str = ""
    tables: int = 0
    rows: int = 0

    @property
    def document(self) -> Mapping[str, Any]:
        return {
            "finished": self.finished.isoformat(timespec="seconds"),
            "seconds": self.seconds,
            "problem": self.problem,
            "tables": self.tables,
            "rows": self.rows,
        }


def read(archive: Archive, backup: str) -> Proof | None:
    """Return the last result, or None if the backup was never tested. Raises Damaged, Unavailable."""
    name = f"{BackupName.parse(backup).directory}/{DOCUMENT}"
    try:
        content = json.loads(archive.read(name))
        proof = Proof(**{**content, "finished": datetime.fromisoformat(content["finished"])})
        return None if _WRONGLY_BLAMED.match(proof.problem) else proof
    except Missing:
        return None
    except (ValueError, TypeError, KeyError) as error:
        raise Damaged(f"{name}: {error}") from None


def why_not_tested(archive: Archive, backup: str) -> str:
    """Return why the last test could not run, or ''. Raises Unavailable."""
    try:
        return archive.read(f"{BackupName.parse(backup).directory}/{NOT_TESTED}").decode(errors="replace")
    except Missing:
        return ""


def write_not_tested(archive: Archive, backup: str, reason: str) -> None:
    """Store why a test could not run. An earlier result stays. Raises Unavailable."""
    archive.store.write(f"{BackupName.parse(backup).directory}/{NOT_TESTED}", [reason.encode()])


def passed(archive: Archive, backups: Iterable[Backup]) -> Collection[str]:
    """Return the names of the backups whose last restore test passed. Raises Unavailable."""

    def has_passed(name: str) -> bool:
        with suppress(Damaged):
            return bool((proof := read(archive, name)) and not proof.problem)
        return False

    names = [backup.name for backup in backups]
    return set(compress(names, each(has_passed, names)))


def write(archive: Archive, backup: str, proof: Proof) -> None:
    """Store a result, replacing the previous one. Raises Unavailable."""
    archive.store.write(f"{BackupName.parse(backup).directory}/{DOCUMENT}", [json.dumps(proof.document).encode()])
