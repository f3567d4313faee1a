"""Decides when the supervisor starts the base backup program.

That program writes the time of its next run to a file. This keeps cron parsing out of the supervisor, which stays in
memory for the life of the pod.
"""

from __future__ import annotations

import contextlib
import os
import sys
import time
from collections.abc import Callable
from pathlib import Path

from pgherd_instance.system import children
from pgherd_instance.system.volume import VolumeLayout

VARIABLE = "PGHERD_WAL_ENVIRONMENT"
"""Variable that points to the directory with the archive's variables. Unset without an archive."""

RETURNED = "pgherd.returned"
"""File in the data directory with the notes of :mod:`pgherd_instance.generations.returns`."""


def wake() -> None:
    """Schedule a backup check soon, because this server has become the primary."""
    if directory := os.environ.get(VARIABLE):
        _note(Path(directory)).unlink(missing_ok=True)


def forget_attempt(data: Path) -> None:
    """Record that a shutdown ended the running backup, if any. The next one then starts without a delay."""
    with contextlib.suppress(OSError):
        VolumeLayout(data).backup_attempt.unlink()


def _note(directory: Path) -> Path:
    return directory.with_suffix(".next")


class BackupTimer:
    """Starts the backup program on schedule, or when a marker file appears in or next to the directory ``data``.

    The archiver creates a marker when the archive has lost WAL, and ``request-backup`` creates one for a user. A
    rollback also creates one. ``begin`` is the child's ``preexec_fn``.
    """

    def __init__(self, data: Path, begin: Callable[[], None]) -> None:
        directory = os.environ.get(VARIABLE, "")
        self._directory = Path(directory) if directory else None
        layout = VolumeLayout(data)
        self._markers = (layout.backup_needed, layout.backup_request, data / RETURNED)
        self._begin = begin
        self._program: children.Child | None = None

    def tick(self) -> None:
        """Start the program if it is due. Call this every few seconds."""
        if self._directory is None or (self._program is not None and self._program.poll() is None):
            return
        note = _note(self._directory)
        if not self._is_due(note):
            return
        command = [sys.executable, "-m", "pgherd_instance", "base-backup", "--environment", str(self._directory)]
        # A full disk or a failed fork must not stop the supervisor, and PostgreSQL with it.
        with contextlib.suppress(OSError):
            # The retry time, in case the program dies before it writes its own.
            note.write_text(str(int(time.time()) + 60))
            self._program = children.start([*command, "--next", str(note)], self._begin)

    def _is_due(self, note: Path) -> bool:
        try:
            if time.time() >= int(note.read_text() or 0):
                return True
            noted = note.stat().st_mtime
        except (OSError, ValueError):
            return True
        return any(_written(request) > noted for request in self._markers)


def _written(file: Path) -> float:
    try:
        return file.stat().st_mtime
    except OSError:
        return 0.0
