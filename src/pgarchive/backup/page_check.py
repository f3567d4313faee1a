"""Finds corrupt pages in the bytes that a full backup stores, so that the disk is read only once.

A page that the server is writing can have a wrong checksum, and WAL replaces it in a restore. So a page is corrupt only
if it is unchanged at the end of the backup, and its LSN is not from the time of the backup.
"""

from __future__ import annotations

import logging
import os
import re
import struct
import threading
import zlib
from pathlib import Path
from typing import NamedTuple

from pgarchive.increment import PAGE
from pgarchive.replication import NAMED_PAGES

logger = logging.getLogger(__name__)

_RELATION = re.compile(r"(?:global|base/\d+|pg_tblspc/\d+/[^/]+/\d+)/\d+(?:_fsm|_vm|_init)?(?:\.(\d{1,5}))?")
_PAGES_IN_FILE = (1 << 30) // PAGE
_BATCH = 128
"""Pages that are checked together. One check for each small file would take longer than its backup."""
_MOST_SUSPECTS = 10_000


class _Suspect(NamedTuple):
    file: str
    block: int
    lsn: int
    crc: int


class PageCheck:
    """The check of one backup. It is idle unless the server ``has_checksums``.

    A check that cannot run does not fail the backup. ``unchecked`` then has the reason.
    """

    def __init__(self, data: Path, *, has_checksums: bool) -> None:
        self.unchecked = ""
        self._data = data
        self._is_on = has_checksums and self._load()
        self._lock = threading.Lock()
        self._batch = memoryview(bytearray(_BATCH * PAGE if self._is_on else 0))
        self._files: list[str] = []
        self._blocks: list[int] = []
        self._suspects: set[_Suspect] = set()

    def _load(self) -> bool:
        try:
            from pgarchive.backup.page_checksums import wrong_pages
        except (ImportError, RuntimeError) as error:  # NumPy refuses very old processors
            self.unchecked = f"cannot load NumPy: {' '.join(str(error).split())}"
            logger.warning("page checksums are not verified: %s", self.unchecked)
            return False
        self._wrong_pages = wrong_pages
        return True

    def inspect(self, file: str, offset: int, piece: memoryview) -> None:
        """Check the whole pages in a piece of a file, which begins at ``offset``. Thread-safe."""
        if not self._is_on or not (relation := _RELATION.fullmatch(file)):
            return
        skipped = -offset % PAGE
        block = int(relation[1] or 0) * _PAGES_IN_FILE + (offset + skipped) // PAGE
        rest = piece[skipped:]
        with self._lock:
            while count := min(len(rest) // PAGE, _BATCH - len(self._blocks)):
                used, size = len(self._blocks) * PAGE, count * PAGE
                self._batch[used : used + size] = rest[:size]
                self._files += [file] * count
                self._blocks += range(block, block + count)
                block, rest = block + count, rest[size:]
                if len(self._blocks) == _BATCH:
                    self._check_batch()

    def corrupt_pages(self, start_lsn: int, finish_lsn: int) -> tuple[str, ...]:
        """Name the first few corrupt pages of the finished backup."""
        if self._blocks:
            self._check_batch()
        unwritten = (one for one in sorted(self._suspects) if not start_lsn < one.lsn <= finish_lsn)
        corrupt = [f"block {one.block} of {one.file}" for one in unwritten if self._is_unchanged(one)]
        if corrupt:
            logger.warning("%d pages have a wrong checksum: %s", len(corrupt), ", ".join(corrupt[:100]))
        return tuple(corrupt[:NAMED_PAGES])

    def _check_batch(self) -> None:
        for position in self._wrong_pages(self._batch[: len(self._blocks) * PAGE], self._blocks):
            page = self._batch[position * PAGE :][:PAGE]
            high, low = struct.unpack_from("=II", page)
            block = self._blocks[position] % _PAGES_IN_FILE
            if len(self._suspects) < _MOST_SUSPECTS:
                self._suspects.add(_Suspect(self._files[position], block, high << 32 | low, zlib.crc32(page)))
        self._files.clear()
        self._blocks.clear()

    def _is_unchanged(self, suspect: _Suspect) -> bool:
        try:
            with (self._data / suspect.file).open("rb") as file:
                return zlib.crc32(os.pread(file.fileno(), PAGE, suspect.block * PAGE)) == suspect.crc
        except FileNotFoundError:
            return False
