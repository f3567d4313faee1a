"""The time and the disk space that ``pg_upgrade --link`` needs. Both follow from counts, not from bytes.

It dumps and restores the definition of each table, index and sequence, one database in each job. The rates are those of
``benchmarks/upgrade.py``. They are scaled by the duration of this pod's last ``initdb``, which is the same kind of
work.
"""

from __future__ import annotations

import os
from dataclasses import dataclass
from pathlib import Path

from pgarchive.system.memory import CONTAINER, MEBIBYTE
from pgarchive.system.processors import usable_cores
from pgherd_instance.system import whole_files
from pgherd_instance.system.volume import VolumeLayout

INITDB = 0.7
"""Seconds of ``initdb`` on the machine of the following rates."""
START, PER_DATABASE, PER_RELATION = 1.5, 0.25, 0.0008
"""Seconds of ``pg_upgrade`` and of the snapshot for the replicas."""
RESTART = 5.0
"""Seconds to stop the old server, and for Patroni to start and promote the new one."""
EMPTY_CLUSTER, DATABASE_BYTES, RELATION_BYTES = 64 * MEBIBYTE, 16 * MEBIBYTE, 4096
"""Bytes of the new catalogs and their WAL. The snapshot needs the same amount again."""
JOB = 128 * MEBIBYTE
"""Bytes of memory for one ``pg_restore`` and its session."""
MEASURED = "initdb-seconds"


@dataclass(frozen=True)
class Counts:
    """The number of relations with a file in each database, the largest last. They include the catalogs."""

    relations: tuple[int, ...]

    @classmethod
    def of(cls, data: Path) -> Counts:
        """Count the files of a data directory, whose server may run."""
        by_database: dict[str, int] = {}
        for directory in (one for pattern in ("base/*", "pg_tblspc/*/*/*") for one in data.glob(pattern)):
            if directory.name.isdecimal():
                by_database[directory.name] = by_database.get(directory.name, 0) + _relations(directory)
        return cls(tuple(sorted(by_database.values())))

    @property
    def space(self) -> int:
        """Bytes that the upgrade needs on the volume."""
        return 2 * (EMPTY_CLUSTER + DATABASE_BYTES * len(self.relations) + RELATION_BYTES * sum(self.relations))

    def seconds(self, jobs: int) -> float:
        """Return the duration of ``pg_upgrade`` on the machine of the rates."""
        each = [PER_DATABASE + PER_RELATION * count for count in self.relations]
        return START + max(sum(each) / jobs, *each[-1:], 0)


def _relations(directory: Path) -> int:
    try:
        return sum(name.isdecimal() for name in os.listdir(directory))
    except FileNotFoundError:  # the database was dropped
        return 0


def jobs() -> int:
    """Return how many databases the pod can upgrade at once."""
    return max(1, min(usable_cores(), CONTAINER.usage().spare // JOB))


def record_initdb(layout: VolumeLayout, seconds: float) -> None:
    whole_files.write(layout.directory / MEASURED, f"{seconds:.2f}")


def duration(layout: VolumeLayout, counts: Counts) -> float:
    """Return the expected seconds of ``pg_upgrade`` in this pod."""
    try:
        measured = float((layout.directory / MEASURED).read_text())
    except (OSError, ValueError):
        measured = INITDB
    return counts.seconds(jobs()) * measured / INITDB


def write_pause(layout: VolumeLayout, counts: Counts) -> float:
    """Return the expected seconds for which an upgrade in place accepts no writes."""
    return RESTART + duration(layout, counts)
