"""An installation whose server can be started by a test that runs as root."""

from __future__ import annotations

import shlex
from pathlib import Path

from tests.pgarchive.databases import AS_USER


def programs_of(installation: Path, folder: Path) -> Path:
    """Return a ``bin`` folder below ``folder``, with the libraries beside it."""
    programs = folder / "bin"
    programs.mkdir(parents=True, exist_ok=True)
    for program in (installation / "bin").iterdir():
        (programs / program.name).write_text(f'#!/bin/sh\nexec {shlex.join([*AS_USER, str(program)])} "$@"\n')
        (programs / program.name).chmod(0o755)
    (folder / "lib").unlink(missing_ok=True)
    (folder / "lib").symlink_to(installation / "lib")
    return programs
