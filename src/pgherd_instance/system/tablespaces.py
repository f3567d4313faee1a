"""Tablespaces of a data directory. Each location has one subdirectory per version, such as ``PG_17_202406281``.

Versions share the locations, so removing a data directory must remove exactly its own subdirectories. ``pg_basebackup``
requires empty locations.
"""

from __future__ import annotations

import shutil
from pathlib import Path


def exist(data: Path) -> bool:
    """Return True if there are tablespaces other than the two built-in ones."""
    links = data / "pg_tblspc"
    return links.is_dir() and any(links.iterdir())


def remove(data: Path, major: str) -> None:
    """Remove this major version's subdirectories from the tablespaces of ``data``."""
    for directory in data.glob(f"pg_tblspc/*/PG_{major}_*"):
        shutil.rmtree(directory)
