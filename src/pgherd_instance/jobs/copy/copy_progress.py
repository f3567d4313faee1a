"""Progress of a copy into the data directory, published in the member's tag ``copying``.

The copying program writes it to a file next to the data. Patroni reads the file whenever it updates the member's entry.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from pgarchive.system.progress import say
from pgherd_instance.system import progress_file
from pgherd_instance.system.volume import VolumeLayout

TAG, SPACE_TAG = "copying", "space_needed"
WAITS = "waits to recover: "
"""Begins a line that gives a reason instead of progress. The operator copies such a line into the status."""
ABANDONED_AFTER = 60.0
"""Seconds after which the request of a restore in place was left by a killed job."""
_LOADED = time.time()
"""Start time of Patroni's process. An older file was left by a killed program."""


@contextmanager
def reporting(data: Path, begin: str) -> Iterator[None]:
    """Publish ``begin`` and then each progress line until the block ends."""
    VolumeLayout(data).space_needed.unlink(missing_ok=True)
    with progress_file.publishing(VolumeLayout(data).copy_progress):
        say(begin)
        yield


def read(data: Path) -> str:
    """Return the latest progress line, or '' if no copy is running."""
    return progress_file.read(VolumeLayout(data).copy_progress, since=_LOADED)


def space_needed(data: Path) -> int:
    """Return the MiB that the running copy has asked for (:mod:`pgherd_instance.jobs.copy.space`), or 0."""
    try:
        if read(data):
            return int(VolumeLayout(data).space_needed.read_text())
        return int(progress_file.read(VolumeLayout(data).space_awaited, since=time.time() - ABANDONED_AFTER))
    except (OSError, ValueError):
        return 0
