"""The transactions that a primary had finished while its synchronous standby was behind.

A commit that waits for a standby still counts as running. So a finished one was acknowledged, or at least visible: its
session has lowered ``synchronous_commit``, or has cancelled the wait. The WAL does not show that. The sampler notes
a snapshot during a stall. The server logs each cancellation before it answers the client, so none is missed.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from mmap import ACCESS_READ, mmap
from pathlib import Path
from typing import NamedTuple

from pgherd_instance.system import whole_files
from pgherd_instance.system.volume import FINISHED

_WRAP = 2**32
_CANCELLED = re.compile(rb',WARNING,01000,"canceling wait for synchronous replication due to user request')
_NEWEST_LOGS = 3
"""The files of the last days or hours in which the server ran. A stall lasts seconds."""


class Finished(NamedTuple):
    """A snapshot in PostgreSQL's format ``xmin:xmax:running,running``, taken when the WAL ended at ``lsn``."""

    snapshot: str
    lsn: int
    cancelled: frozenset[int] = frozenset()
    """The transactions whose wait was cancelled."""

    def includes(self, transaction: int, commit_lsn: int) -> bool:
        """True if this transaction had finished. Its ID has 32 bits, as in the WAL."""
        if transaction in self.cancelled:
            return True
        _, limit, running = self.snapshot.split(":")
        is_earlier = commit_lsn < self.lsn and (transaction - int(limit)) % _WRAP >= _WRAP // 2
        return is_earlier and all(int(one) % _WRAP != transaction for one in running.split(",") if one)


NONE = Finished("0:0:", 0)


def read(data: Path) -> Finished:
    """Return the note, and the cancellations in the log. Raises OSError and ValueError."""
    try:
        noted = Finished(*json.loads((data / FINISHED).read_bytes()))
    except FileNotFoundError:
        noted = NONE
    return noted._replace(cancelled=frozenset(_cancelled(data.with_name("pg_log"))))


def _cancelled(directory: Path) -> Iterator[int]:
    logs = sorted(
        (file for file in directory.glob("*.csv") if file.stat().st_size), key=lambda file: file.stat().st_mtime
    )
    for log in logs[-_NEWEST_LOGS:]:
        with log.open("rb") as file, mmap(file.fileno(), 0, access=ACCESS_READ) as content:
            starts = [match.start() for match in _CANCELLED.finditer(content)]
            # The transaction's ID is the column before the severity.
            columns = [content[content.rfind(b",", 0, start) + 1 : start] for start in starts]
        yield from (int(column) for column in columns if column.isdigit())


def write(data: Path, snapshot: str, lsn: int) -> None:
    """Raises OSError."""
    whole_files.write_durably(data / FINISHED, json.dumps([snapshot, lsn]))
