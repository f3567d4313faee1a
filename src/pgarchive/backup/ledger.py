"""The file list of a backup in progress.

It is kept in a temporary file, because a million entries would take hundreds of megabytes as Python objects.
"""

from __future__ import annotations

import json
import tempfile
import threading
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from pgarchive.manifest import Entry
from pgarchive.sentinel import Content, File


class Packed(NamedTuple):
    """A file or directory as a tar has it. ``size`` in bytes, ``modified`` in nanoseconds, ``checksum`` is the CRC32C.

    ``name`` is relative to the data directory, whose own name is empty.
    """

    name: str
    modified: int
    is_directory: bool = False
    size: int = 0
    checksum: int | None = None
    content: str = Content.WHOLE.value


class Ledger:
    """The tars of a backup with their files. ``add`` may be called by several threads."""

    def __init__(self) -> None:
        self._file = tempfile.TemporaryFile("w+", encoding="utf-8")  # noqa: SIM115
        self._lock = threading.Lock()

    def add(self, part: str, packed: Sequence[Packed]) -> None:
        line = json.dumps([part, packed])
        with self._lock:
            self._file.write(line + "\n")

    def parts(self) -> Iterator[tuple[str, list[Packed]]]:
        """Yield each tar archive with its files. Nothing may be added during iteration."""
        self._file.seek(0)
        for line in self._file:
            part, packed = json.loads(line)
            yield part, [Packed(*facts) for facts in packed]

    def files(self) -> Iterator[File]:
        """All entries, directories too, for ``files_metadata.json``."""
        for _, packed in self.parts():
            for entry in packed:
                yield File(entry.name, entry.modified, Content(entry.content))

    def names(self) -> Iterator[tuple[str, Iterable[str]]]:
        for part, packed in self.parts():
            yield part, [entry.name for entry in packed]

    def manifest_entries(self) -> Iterator[Entry]:
        """Files only."""
        for _, packed in self.parts():
            for entry in packed:
                if not entry.is_directory:
                    yield Entry(entry.name, entry.size, entry.modified // 10**9, entry.checksum)

    def close(self) -> None:
        self._file.close()
