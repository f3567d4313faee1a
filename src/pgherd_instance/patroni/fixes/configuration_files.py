"""Replaces PostgreSQL's configuration files and the password file atomically.

Patroni truncates them and writes them in place. A reload runs in another thread than a restart, so a new postmaster
can read an empty ``postgresql.conf``. It then listens where Patroni does not look, and stays "starting" forever.
"""

from __future__ import annotations

import io
import os
from pathlib import Path
from typing import Any

from pgherd_instance.system import whole_files


class Draft(io.StringIO):
    """Collects a file's new content. The file changes when the draft is closed, unless its block has failed."""

    def __init__(self, file: Path, mode: str) -> None:
        super().__init__()
        self._file = file
        if mode == "a" and file.exists():
            self.write(os.fsdecode(file.read_bytes()))

    def close(self) -> None:
        if not self.closed:
            text = self.getvalue()
            super().close()
            whole_files.replace(self._file, text)

    def __exit__(self, failure: type[BaseException] | None, *_: object) -> None:
        if failure is None:
            self.close()
        super().close()

    def __del__(self) -> None:
        """An abandoned draft is incomplete, so it is not written."""


def install() -> None:
    """Patch Patroni before it starts."""
    from patroni.postgresql import config

    write_pgpass = config.ConfigHandler.write_pgpass

    def with_private_file(self: Any, record: dict[str, Any]) -> Any:
        # Patroni sets the file's mode before it closes the draft.
        if self._pgpass_content(record) and not os.path.exists(self._pgpass):
            whole_files.replace(Path(self._pgpass), "")
        return write_pgpass(self, record)

    # The module writes all these files through the built-in function.
    config.open = _open
    config.ConfigWriter.__exit__ = lambda self, *failure: self._fd.__exit__(*failure)
    config.ConfigHandler.write_pgpass = with_private_file


def _open(name: str, mode: str = "r", **options: Any) -> Any:
    return Draft(Path(name), mode) if mode in ("w", "a") else open(name, mode, **options)
