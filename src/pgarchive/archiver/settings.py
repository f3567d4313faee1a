"""The ``archive_command`` and ``restore_command`` that call the archiver.

Both commands run in the data directory. ``%f`` is the file's name, ``%p`` its path or target.
"""

from __future__ import annotations

import shlex
import sys
from pathlib import Path

from pgarchive.archiver.wal_directory import marks_directory


def archive_command(location: str, socket: Path, environment: Path) -> str:
    """``location`` is ``str`` of the store, ``environment`` the directory with the archive's variables."""
    return f"test -e {marks_directory(location)}/%f || exec {_ask(socket, environment)} push %p"


def restore_command(socket: Path, environment: Path) -> str:
    return f"exec {_ask(socket, environment)} fetch %f %p"


def _ask(socket: Path, environment: Path) -> str:
    program = Path(__file__).with_name("ask.py")
    return shlex.join([sys.executable, "-I", "-S", str(program), str(socket), str(environment)])
