"""The size of the data in a backup, from the entries of ``pgarchive list --json``."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from pgherd.client.views.members import readable

Entry = Mapping[str, Any]


def chain(backup: Entry, backups: Sequence[Entry]) -> Iterator[Entry]:
    """Yield the backup and those that it is based on."""
    by_name = {one["name"]: one for one in backups}
    current: Entry | None = backup
    while current is not None:
        yield current
        current = by_name.get(current["parent"] or "")


def data_size(backup: Entry, backups: Sequence[Entry]) -> int:
    """Return the bytes of the restored data. It is an upper bound for an increment that has not recorded them."""
    size = 0
    for link in chain(backup, backups):
        if link.get("dataSize"):
            return size + int(link["dataSize"])
        size += link["uncompressedSize"] or 0
    return size


def shown_data_size(backup: Entry, backups: Sequence[Entry]) -> str:
    is_exact = backup.get("dataSize") or not backup["parent"]
    return f"{'' if is_exact else 'up to '}{readable(data_size(backup, backups))}"
