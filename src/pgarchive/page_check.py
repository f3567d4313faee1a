"""Finds corrupt pages while a full backup reads the data directory.

The server verifies the checksums, in a base backup that it discards: Python has no fast way to compute them. It reads
the files at the same time and in the same order as the backup, so that the page cache can serve one of the two.

The server skips a page whose LSN is after the backup's start, because WAL replaces it. A header that is overwritten
with garbage usually has such an LSN. So the backup checks the one header field that no write ever changes.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import ExitStack
from typing import Self

from pgarchive.increment import PAGE
from pgarchive.replication import NAMED_PAGES, ReplicationConnection
from pgarchive.server import ServerError

logger = logging.getLogger(__name__)

_RELATION = re.compile(r"(global|base/\d+|pg_tblspc/\d+/[^/]+/\d+)/\d+(_fsm|_vm|_init)?(\.\d+)?")
_SIZE_BYTE = 19
"""Offset of the high byte of ``pd_pagesize_version``."""
_WRONG_SIZE = re.compile(rb"[^\x00\x20]")
"""That byte is zero in a new page, and says 8 kB in all others."""


class PageCheck:
    """``places`` are those of ``ReplicationConnection``. Without any, as for a server without checksums, it is idle.

    A check that cannot run does not fail the backup. ``unchecked`` then has the reason.
    """

    def __init__(self, places: Sequence[str]) -> None:
        self.unchecked = ""
        self._places = places
        self._corrupt: set[str] = set()
        self._verified: Future[Sequence[str]] | None = None
        self._cleanup = ExitStack()

    def __enter__(self) -> Self:
        if self._places:
            try:
                self._start(ReplicationConnection(self._places))
            except ServerError as error:
                self._give_up(error)
        return self

    def __exit__(self, *_: object) -> None:
        self._cleanup.close()

    def _start(self, connection: ReplicationConnection) -> None:
        self._cleanup.callback(connection.close)
        connection.start_verification()
        thread = self._cleanup.enter_context(ThreadPoolExecutor(1, "checksums"))
        self._cleanup.callback(connection.interrupt)
        self._verified = thread.submit(connection.corrupt_pages)

    def _give_up(self, error: ServerError) -> None:
        self.unchecked = str(error)
        logger.warning("page checksums are not verified: %s", error)

    def inspect(self, file: str, offset: int, piece: memoryview) -> None:
        """Check the page headers in a piece of a file, which begins at ``offset``. Thread-safe."""
        first = (_SIZE_BYTE - offset) % PAGE
        wrong = _WRONG_SIZE.search(bytes(piece[first::PAGE]))
        if wrong and self._places and len(self._corrupt) < NAMED_PAGES and _RELATION.fullmatch(file):
            self._corrupt.add(f"block {(offset + first) // PAGE + wrong.start()} of {file}")

    def corrupt_pages(self, meanwhile: Callable[[], None], seconds: float) -> tuple[str, ...]:
        """Wait for the server, and name the first few corrupt pages. ``meanwhile`` runs every so many ``seconds``."""
        while self._verified and wait([self._verified], seconds).not_done:
            meanwhile()
        try:
            self._corrupt.update(self._verified.result() if self._verified else ())
        except ServerError as error:
            self._give_up(error)
        return tuple(sorted(self._corrupt)[:NAMED_PAGES])
