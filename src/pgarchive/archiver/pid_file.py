"""Reads ``postmaster.pid``, the lock file in which a server notes its state (PostgreSQL's ``pidfile.h``)."""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple


class PidFile(NamedTuple):
    """The server adds lines while it starts, so each may be missing. A killed server leaves its file behind."""

    pid: int | None = None
    socket_directory: str = ""
    status: str = ""
    """``starting``, ``ready``, ``standby`` or ``stopping``."""

    @staticmethod
    def read(data: Path) -> PidFile:
        """Return the content; an empty one if there is no file. Raises OSError if it cannot be read."""
        try:
            lines = dict(enumerate((data / "postmaster.pid").read_text().splitlines()))
        except FileNotFoundError:
            return PidFile()
        try:
            pid = int(lines.get(0, ""))
        except ValueError:
            pid = None
        return PidFile(pid, lines.get(4, ""), lines.get(7, "").strip())
