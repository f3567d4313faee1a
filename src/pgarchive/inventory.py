"""What the leader's last check saw of the newest chain. The archiver compares the store with it between checks."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path

from pgarchive.names import BACKUP_DIRECTORY, STATE_DIRECTORY, BackupName
from pgarchive.store import Store, StoredObject
from pgarchive.system.durability import write_whole

FILE = "inventory.json"


@dataclass(frozen=True)
class Inventory:
    """``sentinels`` is a digest, and ``chain`` has one for each backup's name, the newest last."""

    location: str
    sentinels: str
    chain: Mapping[str, str]
    segment_size: int


def digest(objects: Iterable[StoredObject]) -> str:
    """Return a value that changes if an object is added, deleted or rewritten."""
    lines = sorted(f"{stored.name} {stored.size} {stored.modified.timestamp()}\n" for stored in objects)
    return hashlib.sha256("".join(lines).encode()).hexdigest()


def digest_of_sentinels(store: Store) -> str:
    """Raises Unavailable."""
    return digest(store.listing(BACKUP_DIRECTORY).objects)


def digests_of_backups(store: Store, names: Sequence[str]) -> dict[str, str]:
    """Each covers the backup's parts, its proof and any recorded damage. Raises Unavailable."""
    return {name: digest(store.tree(BackupName.parse(name).directory)) for name in names}


def read(data: Path, store: Store) -> Inventory | None:
    """Return the member's inventory of this store, or None."""
    return read_file(data.parent / STATE_DIRECTORY / FILE, store)


def read_file(file: Path, store: Store) -> Inventory | None:
    """Like :func:`read`, for an inventory in any place."""
    try:
        found = Inventory(**json.loads(file.read_text()))
    except (OSError, ValueError, TypeError):
        return None
    return found if found.location == str(store) else None


def write(data: Path, inventory: Inventory) -> None:
    """A full volume must not prevent a backup, so it never fails."""
    write_file(data.parent / STATE_DIRECTORY / FILE, inventory)


def write_file(file: Path, inventory: Inventory) -> None:
    """Like :func:`write`, for an inventory in any place."""
    with suppress(OSError):
        file.parent.mkdir(exist_ok=True)
        write_whole(file, json.dumps(asdict(inventory)))


def forget(data: Path) -> None:
    (data.parent / STATE_DIRECTORY / FILE).unlink(missing_ok=True)
