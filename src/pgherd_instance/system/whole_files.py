"""Atomic writes: a reader gets all of the old content of a file, or all of the new one."""

from __future__ import annotations

import contextlib
import os
import threading
from pathlib import Path

from pgarchive.system.durability import sync, write_whole

_WRITING = threading.Lock()


def write(file: Path, content: str | bytes, mode: int | None = None, *, durably: bool = False) -> None:
    """Replace a file, and create a missing directory as a private one. Without ``mode``, the umask applies."""
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    write_whole(file, content, mode, synced=durably)
    if durably:
        sync(file.parent)


def write_durably(file: Path, content: str | bytes) -> None:
    """Replace a file so that the new content survives a crash of the machine."""
    write(file, content, durably=True)


def replace(file: Path, text: str, mode: int = 0o600) -> None:
    """Write a file that a server reads at its start or at a reload, which can happen at any time.

    An existing file keeps its mode, and a link stays a link. The same content needs no space on a full volume.
    """
    file = file.resolve()
    file.parent.stat()  # a deleted data directory must stay deleted
    with _WRITING:
        with contextlib.suppress(FileNotFoundError):
            mode = file.stat().st_mode
            if file.read_bytes() == os.fsencode(text):
                os.utime(file)
                return
        write(file, text, mode)
