"""The part of ``check-image`` that reads the cluster's archive: a part of the newest backup, and one WAL file.

Invariant: it writes nothing to the archive. Only what the image cannot decode or configure is held against it. A store
that does not answer, or refuses this pod, says nothing about members.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping

from pgarchive.archive import Archive, backups, open_archive
from pgarchive.codec import tar
from pgarchive.errors import ArchiveError, ConfigurationError, Damaged, Missing
from pgarchive.names import BackupName, is_segment
from pgarchive.sentinel import Backup
from pgarchive.store import SHORT_PATIENCE
from pgherd_instance.config import wal_environment
from pgherd_instance.config.environment import Environment
from pgherd_instance.system.errors import InstanceError
from pgjobs.image_needs import ARCHIVE_VARIABLE, ArchiveTrial

SAMPLE = 32 << 20
"""Bytes that are decoded of a backup. They span several blocks of each compression."""
UNREADABLE, NOT_READ = "the image cannot read the archive", "the archive was not read"


def check_archive(environment: Environment, major: str) -> list[str]:
    """Return the warnings. Raises InstanceError if the trial that the operator has asked for fails."""
    trial = environment.variables.get(ARCHIVE_VARIABLE, "")
    variables = wal_environment.variables(environment, wal_environment.OWN, major) if trial else {}
    if not variables:
        return []
    try:
        return _read_samples(variables)
    except (Damaged, ConfigurationError) as error:
        problem, is_refusal = f"{UNREADABLE}: {error}", trial != ArchiveTrial.REPORT
    except ArchiveError as error:
        problem, is_refusal = f"{NOT_READ}: {error}", trial == ArchiveTrial.REQUIRE
    if is_refusal:
        raise InstanceError(problem)
    return [problem]


def _read_samples(variables: Mapping[str, str]) -> list[str]:
    archive = open_archive(variables, SHORT_PATIENCE)
    if archive.codec.is_write_only:
        return [f"{NOT_READ}: the cluster has only the public half of its key"]
    if found := backups(archive):
        _read_part(archive, found[-1])
        segment: str | None = BackupName.parse(found[-1].name).start
    else:
        segment = next(filter(is_segment, archive.wal.names()), None)
    if segment is not None:
        deque(archive.wal.read(segment), maxlen=0)
    return []


def _read_part(archive: Archive, backup: Backup) -> None:
    """Read the beginning of the largest part. A small one may lack the bytes that an image mishandles."""
    parts = archive.store.tree(f"{BackupName.parse(backup.name).directory}/tar_partitions")
    largest = max(parts, key=lambda part: part.size, default=None)
    if largest is None:
        raise Missing(f"{backup.name} has no files in the archive")
    reader = tar.Reader(largest.name, archive.codec.decode(largest.name, archive.store.read(largest.name)))
    for member in tar.members(reader):
        reader.skip(min(member.size, SAMPLE))
        if reader.position >= SAMPLE:
            break
