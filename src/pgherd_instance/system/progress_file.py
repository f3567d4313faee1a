"""Passes the progress of a copy or a backup to Patroni, which publishes it in a tag."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from pgarchive.progress import listening
from pgherd_instance.system import whole_files


@contextmanager
def publishing(file: Path) -> Iterator[None]:
    """Keep the latest progress line in the file until the block ends."""

    def note(line: str) -> None:
        # If the volume is full, the work reports that itself.
        with suppress(OSError):
            whole_files.write(file, line)

    # A killed program may have left the file.
    file.unlink(missing_ok=True)
    with listening(note):
        try:
            yield
        finally:
            file.unlink(missing_ok=True)
