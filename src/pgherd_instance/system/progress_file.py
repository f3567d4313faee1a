"""Passes the progress of a copy or a backup to Patroni, which publishes it in a tag."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from pgarchive.system.progress import LONGEST, listening
from pgherd_instance.system import whole_files

STALLED_AFTER = 3 * LONGEST
"""Seconds without a new line. Work that proceeds writes one at least three times as often."""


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


def read(file: Path, since: float = 0) -> str:
    """Return the latest line, or '' if there is none from after the Unix time ``since``.

    A program that hangs cannot say so. Its line loses the remaining time here.
    """
    try:
        line, written = file.read_text().strip(), file.stat().st_mtime
    except OSError:
        return ""
    if written < since:
        return ""
    if time.time() < written + STALLED_AFTER:
        return line
    done = re.sub(", about .* left$", "", line)
    return f"{done}; no progress since {time.strftime('%H:%M', time.gmtime(written))} UTC"
