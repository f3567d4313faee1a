"""Atomic writes: a reader gets all of the old content of a file, or all of the new one."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path


def write(file: Path, content: str | bytes, mode: int = 0o644, own: Callable[[Path], None] | None = None) -> None:
    """Replace a file. It is private until it has its content, its mode, and the owner that ``own`` gives it."""
    draft = file.with_name(f".{file.name}.{os.getpid()}")
    draft.unlink(missing_ok=True)
    with open(os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as stream:
        stream.write(os.fsencode(content))
        os.fchmod(stream.fileno(), mode)
    if own:
        own(draft)
    draft.replace(file)
