"""The parts of a backup and their files, according to the backup's own list.

A server starts even if all files of a table are missing, so a restore compares what it finds with this list.
"""

from __future__ import annotations

import contextlib
import zlib
from collections import deque
from collections.abc import Iterable, Iterator

from pgarchive import sentinel
from pgarchive.archive import Archive
from pgarchive.codec.codec import split_name
from pgarchive.errors import Damaged, Missing
from pgarchive.names import BackupName
from pgarchive.sentinel import Backup
from pgarchive.store import StoredObject

SHOWN = 5
"""The most missing parts or files that an error names."""


class ListedParts:
    """Keeps one hash for each part, because a backup can have a million files. Without a list, nothing is missing.

    Files are compared only if pgarchive wrote the backup. Other programs may list a file that was deleted meanwhile.
    """

    def __init__(self, archive: Archive, backup: Backup) -> None:
        self._archive, self._backup = archive, backup
        hashes = {name: hash(files) for name, files in self._parts()}
        self._names = sorted(hashes)
        is_ours = archive.store.stat(f"{BackupName.parse(backup.name).directory}/backup_manifest")
        self._hashes = {_stem(name): value for name, value in hashes.items()} if is_ours else {}

    def missing(self, stored: Iterable[StoredObject]) -> list[str]:
        """Return the listed parts that are not stored."""
        present = {_stem(part.name) for part in stored}
        return [name for name in self._names if _stem(name) not in present]

    def cut_off(self, stored: Iterable[StoredObject]) -> Iterator[str]:
        """Yield the problem of each part that is shorter than recorded."""
        with contextlib.suppress(Missing, ValueError):
            sizes = sentinel.read_sizes(list_of_files(self._archive, self._backup))
            for part in stored:
                if part.size < (size := sizes.get(part.name.rpartition("/")[2], 0)):
                    yield f"{part.name} has {part.size} bytes instead of {size}"

    def check(self, part: str, found: frozenset[str]) -> None:
        """Raise Damaged if a file that is listed for this part was not found in it."""
        if self._hashes.get(_stem(part)) in (None, hash(found)):
            return
        listed = next(files for name, files in self._parts() if _stem(name) == _stem(part))
        if missing := sorted(listed - found):
            raise Damaged(f"{part} lacks {', '.join(missing[:SHOWN])}")

    def _parts(self) -> Iterator[tuple[str, frozenset[str]]]:
        try:
            pieces = list_of_files(self._archive, self._backup)
            yield from sentinel.read_parts(pieces)
            deque(pieces, maxlen=0)
        except Missing:
            return
        except (ValueError, TypeError, AttributeError) as error:
            raise Damaged(f"{_document(self._backup)} cannot be read: {error}") from None


def list_of_files(archive: Archive, backup: Backup) -> Iterator[bytes]:
    """Yield the document that lists a backup's files. Raises Missing, Unavailable, and at its end Damaged."""
    document, checksum = _document(backup), 0
    for piece in archive.store.read(document):
        checksum = zlib.crc32(piece, checksum)
        yield piece
    if backup.files_checksum not in (None, checksum):
        raise Damaged(f"{document} does not match its checksum")


def _document(backup: Backup) -> str:
    name = BackupName.parse(backup.name)
    return name.sentinel if backup.version < 2 else f"{name.directory}/files_metadata.json"


def _stem(part: str) -> str:
    return split_name(part.rpartition("/")[2])[0]
