"""Atomic writes: a reader gets all of the old content of a file, or all of the new one."""

from __future__ import annotations

import contextlib
import os
import threading
from pathlib import Path

from pgarchive.system.durability import sync

ASIDE = "pgsql_tmp."
"""Prefix of an unfinished file. Base backups and pg_rewind skip such names."""
_WRITING = threading.Lock()


def write(file: Path, content: str | bytes, mode: int | None = None, *, durably: bool = False) -> None:
    """Replace a file, and create a missing directory as a private one. Without ``mode``, the umask applies."""
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    aside = file.with_name(f"{ASIDE}{file.name}.new")
    try:
        aside.unlink(missing_ok=True)
        with open(os.open(aside, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600 if mode else 0o666), "wb") as stream:
            stream.write(os.fsencode(content))
            stream.flush()
            if mode:
                os.fchmod(stream.fileno(), mode)
            if durably:
                os.fsync(stream.fileno())
        aside.replace(file)
    except BaseException:
        aside.unlink(missing_ok=True)
        raise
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
