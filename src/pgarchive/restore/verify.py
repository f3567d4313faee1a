"""Integrity check of a stored backup, without restoring it.

Every object is read to its end, which checks its compression. Every file is compared with its checksum in
``backup_manifest``. The manifest of an increment is the server's own: it has no checksums for changed blocks in the
stored form, and it lists some files that are not stored. Only a restore proves that changed blocks lead to the right
files.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor

from google_crc32c import extend as crc32c

from pgarchive import damage, increment, manifest
from pgarchive.archive import Archive
from pgarchive.backup import incremental
from pgarchive.codec import tar
from pgarchive.contents import Contents
from pgarchive.data_directory import CONTROL, is_left_out
from pgarchive.errors import Damaged, Missing
from pgarchive.listed_parts import ListedParts
from pgarchive.names import BackupName
from pgarchive.sentinel import Backup
from pgarchive.survey import survey_backups


def problems(archive: Archive, contents: Contents, backup: Backup, threads: int) -> Sequence[str]:
    """Return one sentence for each problem that would prevent a restore. Raises Unavailable.

    Damage that no survey would show is recorded. A missing key is none.
    """
    inside = list(_inside(archive, backup, threads))
    if not survey_backups(archive, Contents((backup,))).flaws:
        damage.record(archive, backup.name, next(iter(inside), ""))
    return [*_around(archive, contents, backup), *inside]


def _around(archive: Archive, contents: Contents, backup: Backup) -> Iterator[str]:
    """Check the backup's chain and WAL."""
    chain = contents.chain(backup)
    if chain is None:
        yield f"{backup.name}: a backup that it is based on is gone"
    else:
        yield from survey_backups(archive, Contents(chain[:-1])).flaws.values()
    yield from (f"{backup.name}: corrupt on the server: {page}" for page in backup.corrupt_pages)
    timeline = contents.timeline(backup.timeline)
    if contents.run_of(backup, contents.runs(timeline)):
        return
    for segment in timeline.segments(backup.start_lsn, backup.finish_lsn, contents.segment_size):
        if segment not in contents.segments:
            yield f"{backup.name}: the WAL file {segment} is not in the archive"


def _inside(archive: Archive, backup: Backup, threads: int) -> Iterator[str]:
    directory = BackupName.parse(backup.name).directory
    try:
        checksums = {
            entry.name: entry.checksum for entry in manifest.read(archive.store.read(f"{directory}/backup_manifest"))
        }
    except Missing:
        # WAL-G writes none.
        checksums = None
    objects = archive.store.listing(f"{directory}/tar_partitions").objects
    parts = [part.name for part in objects]
    if checksums is None:
        yield from (f"{backup.name}: {part} is missing" for part in ListedParts(archive, backup).missing(objects))
    endings = {"backup_label": incremental.reference(backup.parent, backup.major)} if backup.parent else {}
    with ThreadPoolExecutor(threads, "verify") as pool:
        results = list(pool.map(lambda part: _part(archive, part, checksums, endings), parts))
    for damages, _ in results:
        yield from damages
    stored = {name for _, names in results for name in names}
    if "global/pg_control" not in stored:
        yield f"{backup.name}: pg_control is missing"
    if checksums is not None and not any(damages for damages, _ in results):
        expected = {name.replace(f"/{increment.NAME}", "/") for name in checksums}
        stored_apart = {CONTROL, *incremental.LABELS}
        for name in sorted(expected - stored):
            if name in stored_apart or not is_left_out(name):
                yield f"{backup.name}: {name} is missing"


def _part(
    archive: Archive, part: str, checksums: dict[str, int | None] | None, endings: Mapping[str, bytes]
) -> tuple[list[str], list[str]]:
    """Return a part's errors and file names. ``endings`` are omitted suffixes that the checksums include."""
    damages: list[str] = []
    names: list[str] = []
    reader = tar.Reader(part, archive.codec.decode(part, archive.store.read(part)))
    try:
        for member in tar.members(reader):
            name = member.name.strip("/")
            names.append(name)
            expected = checksums.get(name) if checksums and member.isreg() else None
            checksum = 0
            for piece in reader.pieces(member.size):
                checksum = crc32c(checksum, piece) if expected is not None else 0
            checksum = crc32c(checksum, endings.get(name, b""))
            if expected is not None and checksum != expected:
                damages.append(f"{part}: {name} is not what was written")
    except Damaged as error:
        damages.append(str(error))
    return damages, names
