"""What a data folder has in tablespaces: a folder named by version (``PG_17_202406281``) in each of their locations.

Data of several versions share the locations, so whoever removes a data folder removes its own part there, and no other.
``pg_basebackup`` wants a location to be empty.
"""

from __future__ import annotations

import shutil
from pathlib import Path


def are_there(data: Path) -> bool:
    """Whether there are tablespaces beside the two that every cluster has."""
    links = data / "pg_tblspc"
    return links.is_dir() and any(links.iterdir())


def remove(data: Path, major: str) -> None:
    """Remove what data of this major version keep in the tablespaces that ``data`` names."""
    for folder in data.glob(f"pg_tblspc/*/PG_{major}_*"):
        shutil.rmtree(folder)
