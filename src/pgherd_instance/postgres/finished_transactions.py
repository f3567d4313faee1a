"""The note of the transactions that a primary had finished while its synchronous standby was behind.

A commit that waits for a standby still counts as running. So a finished one was acknowledged, or at least visible: its
session has lowered ``synchronous_commit``, or has cancelled the wait. The WAL does not show that.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import NamedTuple

from pgherd_instance.system import whole_files
from pgherd_instance.system.volume import FINISHED

_WRAP = 2**32


class Finished(NamedTuple):
    """A snapshot in PostgreSQL's format ``xmin:xmax:running,running``, taken when the WAL ended at ``lsn``."""

    snapshot: str
    lsn: int

    def includes(self, transaction: int, commit_lsn: int) -> bool:
        """True if this transaction had finished. Its ID has 32 bits, as in the WAL."""
        _, limit, running = self.snapshot.split(":")
        is_earlier = commit_lsn < self.lsn and (transaction - int(limit)) % _WRAP >= _WRAP // 2
        return is_earlier and all(int(one) % _WRAP != transaction for one in running.split(",") if one)


NONE = Finished("0:0:", 0)


def read(data: Path) -> Finished:
    """Raises OSError and ValueError."""
    try:
        return Finished(*json.loads((data / FINISHED).read_bytes()))
    except FileNotFoundError:
        return NONE


def write(data: Path, finished: Finished) -> None:
    """Raises OSError."""
    whole_files.write_durably(data / FINISHED, json.dumps(finished))
