"""When the supervisor starts the program for base backups.

That program says itself, in a file, when it wants to be started next, so that this part stays small: it is in memory
for the pod's whole life.
"""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

VARIABLE = "PGHERD_WAL_ENVIRONMENT"
"""Names the folder with the variables of the cluster's archive. Not set where nothing is archived."""

WANTED = "archiver/backup-wanted"
REQUESTED = "archiver/backup-requested"


def wake() -> None:
    """Let the program look soon whether a backup is due: this server has become the primary."""
    if folder := os.environ.get(VARIABLE):
        _note(Path(folder)).unlink(missing_ok=True)


def _note(folder: Path) -> Path:
    return folder.with_suffix(".next")


class BackupTimer:
    """``data``: the data folder. Beside it the archiver leaves a file when WAL was lost for the archive, and a command
    leaves one when a user requests a backup.

    ``begin`` is what a child does first.
    """

    def __init__(self, data: Path, begin: Callable[[], None]) -> None:
        folder = os.environ.get(VARIABLE, "")
        self._folder = Path(folder) if folder else None
        self._wishes = (data.parent / WANTED, data.parent / REQUESTED)
        self._begin = begin
        self._program: subprocess.Popen[bytes] | None = None

    def look(self) -> None:
        """Start the program when it is time. To be called every few seconds."""
        if self._folder is None or (self._program is not None and self._program.poll() is None):
            return
        note = _note(self._folder)
        if not self._is_due(note):
            return
        command = [sys.executable, "-m", "pgherd_instance", "base-backup", "--environment", str(self._folder)]
        # A full disk, or no room for one more process, must not end the supervisor, and PostgreSQL with it.
        with contextlib.suppress(OSError):
            # For the case that it dies before it says when.
            note.write_text(str(int(time.time()) + 60))
            self._program = subprocess.Popen([*command, "--next", str(note)], preexec_fn=self._begin)

    def _is_due(self, note: Path) -> bool:
        try:
            if time.time() >= int(note.read_text() or 0):
                return True
            noted = note.stat().st_mtime
        except (OSError, ValueError):
            return True
        return any(_written(wish) > noted for wish in self._wishes)


def _written(file: Path) -> float:
    try:
        return file.stat().st_mtime
    except OSError:
        return 0.0
