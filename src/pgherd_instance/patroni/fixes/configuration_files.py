"""Replaces PostgreSQL's configuration files and the password file atomically.

``ConfigWriter`` and ``ConfigHandler.write_pgpass`` truncate them and write them in place. A reload runs in another
thread than a restart, so a new postmaster can read an empty ``postgresql.conf``. It then listens where Patroni does not
look, and stays "starting" forever.
"""

from __future__ import annotations

import io
import os
from pathlib import Path
from typing import Any

from pgherd_instance.system import whole_files
from pgherd_instance.system.patching import Original, add, replace, wrap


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
    # The module writes all these files through the built-in function.
    add("patroni.postgresql.config.open", _open)
    replace("patroni.postgresql.config.ConfigWriter.__exit__", lambda writer, *failure: writer._fd.__exit__(*failure))
    wrap("patroni.postgresql.config.ConfigHandler.write_pgpass", _create_file_first)


def _create_file_first(write_pgpass: Original, handler: Any, record: dict[str, Any]) -> Any:
    # Patroni sets the file's mode before it closes the draft.
    if handler._pgpass_content(record) and not os.path.exists(handler._pgpass):
        whole_files.replace(Path(handler._pgpass), "")
    return write_pgpass(handler, record)


def _open(name: str, mode: str = "r", **options: Any) -> Any:
    return Draft(Path(name), mode) if mode in ("w", "a") else open(name, mode, **options)
