"""Replaces the files that a server reads at its start or at a reload, which can happen at any time."""

from __future__ import annotations

import contextlib
import os
import threading
from pathlib import Path

ASIDE = "pgsql_tmp."
"""Prefix of an unfinished file. Base backups and pg_rewind skip such names."""
_WRITING = threading.Lock()


def replace(file: Path, text: str, mode: int = 0o600) -> None:
    """Write a file so that a reader gets all of its old content, or all of the new one.

    An existing file keeps its mode, and a link stays a link. The same content needs no space on a full volume.
    """
    file, content = file.resolve(), os.fsencode(text)
    aside = file.with_name(ASIDE + file.name)
    with _WRITING:
        with contextlib.suppress(FileNotFoundError):
            mode = file.stat().st_mode
            if file.read_bytes() == content:
                os.utime(file)
                return
        try:
            aside.unlink(missing_ok=True)
            with open(os.open(aside, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as stream:
                stream.write(content)
            aside.chmod(mode)
            aside.replace(file)
        finally:
            aside.unlink(missing_ok=True)
