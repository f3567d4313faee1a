"""Data come into the data folder as a whole: they are made beside it, and renamed.

Invariant: the data folder holds nothing, or data that PostgreSQL can start with. Whoever dies while it runs ``initdb``,
copies a server or restores an archive leaves a folder that the next try empties.

The first data of a cluster are made by one member. All others wait for it, because the key ``initialize`` is in
Patroni's store without a value then. That key does not expire, and does not say whose it is. So this member notes it
beside its data, and takes the key back when it died meanwhile (:mod:`pgherd_instance.patroni.bootstrap`).
"""

from __future__ import annotations

import shutil
from pathlib import Path

from pgherd_instance.data import tablespaces
from pgherd_instance.upgrade import journal


def unfinished(data: Path) -> Path:
    """The folder in which data for the data folder are made."""
    return data.with_name(f"{data.name}_copy")


def complete(data: Path) -> None:
    """What was made takes the place of the data folder, which is empty."""
    unfinished(data).rename(data)
    journal.sync(data.parent)
    makes_cluster(data).unlink(missing_ok=True)


def makes_cluster(data: Path) -> Path:
    """This file is there while the member makes the first data of the cluster."""
    return data.with_name("makes-cluster")


def empty(folder: Path) -> None:
    """With its tablespaces. The folder itself stays."""
    if folder.is_dir():
        tablespaces.remove(folder, "*")
        for entry in folder.iterdir():
            if entry.is_dir() and not entry.is_symlink():
                shutil.rmtree(entry)
            else:
                entry.unlink()
