"""The size of the data that a chain of backups restores. Pure.

Increments of pgherd 0.1 recorded their own size instead, and some backups of WAL-G and WAL-E record none.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from pgarchive.sentinel import Backup


@dataclass(frozen=True)
class DataSize:
    """Bytes of the restored data. Both are equal if the newest backup has recorded them.

    ``known`` is the last recorded size. ``most`` assumes that everything in later increments is new data.
    """

    known: int
    most: int

    def likely(self, current: int) -> int:
        """Estimate the size, given an upper bound of the source's ``current`` size.

        ``most`` alone can be several times too large, because increments also contain changed data.
        """
        return min(self.most, max(self.known, current))


def recorded(backup: Backup) -> int:
    """Return the size of the data at the time of this backup, or 0 if it is unknown."""
    if backup.parent is None:
        return backup.catalog_size or backup.uncompressed_size
    return 0 if backup.catalog_size == backup.uncompressed_size else backup.catalog_size


def of_chain(chain: Sequence[Backup]) -> DataSize:
    """``chain`` begins with the full backup."""
    known = most = 0
    for backup in chain:
        if size := recorded(backup):
            known = most = size
        else:
            most += max(backup.uncompressed_size, backup.compressed_size)
    return DataSize(known, most)
