"""What this member copies into its data folder, and how far it is: the member's tag ``copying``.

The programs that copy write it into a file beside the data. Patroni's process reads it, whenever it tells others about
this member.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from pgarchive.progress import listening, say

TAG = "copying"
_LOADED = time.time()
"""When Patroni's process started. A program that was killed before has left its file."""


@contextmanager
def told(data: Path, begin: str) -> Iterator[None]:
    """The tag says ``begin``, and then each line of progress, until the block ends."""
    file = _file(data)

    def note(line: str) -> None:
        # A full volume ends the copy with its own error.
        with suppress(OSError):
            unfinished = file.with_name(f"{file.name}.new")
            unfinished.write_text(line)
            unfinished.rename(file)

    with listening(note):
        say(begin)
        try:
            yield
        finally:
            file.unlink(missing_ok=True)


def read(data: Path) -> str:
    """Empty if nothing is copied."""
    file = _file(data)
    try:
        return file.read_text() if file.stat().st_mtime >= _LOADED else ""
    except OSError:
        return ""


def _file(data: Path) -> Path:
    return data.with_name("copying")
