"""The snapshot from which replicas build the upgraded data out of their own files.

After ``pg_upgrade --link``, almost every new file is a hard link to an old one. A replica that stopped at the same
checkpoint has the same blocks in its old file, and links that. The other files (catalogs, control file, first WAL) are
saved before the new server starts. So a replica starts from the primary's cleanly stopped data, and copies no file that
is changing.
"""

from __future__ import annotations

import json
import logging
import os
import tarfile
from collections.abc import Iterator
from pathlib import Path

from pgherd_instance.data import tablespaces
from pgherd_instance.upgrade import journal
from pgherd_instance.upgrade.journal import Journal
from pgherd_instance.upgrade.place import CONTROL, Place

logger = logging.getLogger(__name__)

LINKS, FILES = "links.json", "files.tar"
LEFT_OUT = frozenset({"pg_upgrade_output.d", "postmaster.opts", "postmaster.pid"})


def make(place: Place, entry: Journal) -> None:
    """Write the snapshot, before ``place.new`` is swapped in.

    If space is short or there are tablespaces, which cannot be linked, nothing is written and replicas take a full
    copy.
    """
    forget(place)
    if tablespaces.are_there(place.data):
        return
    try:
        _write(place, entry)
    except OSError as error:
        forget(place)
        logger.warning("replicas will copy everything: %s", error)


def _write(place: Place, entry: Journal) -> None:
    former = {(stat.st_dev, stat.st_ino): name for name, stat in _files(place.data)}
    links: list[tuple[str, str, int]] = []
    with tarfile.open(place.folder / FILES, "w") as archive:
        for folder in _folders(place.new):
            archive.add(place.new / folder, folder, recursive=False)
        # The control file comes last, so that a partial snapshot is never valid.
        for name, stat in sorted(_files(place.new), key=lambda file: file[0] == CONTROL):
            origin = former.get((stat.st_dev, stat.st_ino))
            if origin is None:
                archive.add(place.new / name, name)
            else:
                links.append((name, origin, stat.st_size))
    description = {
        "identifiers": entry.identifiers,
        "checkpoint": entry.checkpoint,
        "keeper": entry.keeper,
        "links": links,
    }
    journal.durably(place.folder / LINKS, json.dumps(description))


def forget(place: Place) -> None:
    for name in (LINKS, FILES):
        (place.folder / name).unlink(missing_ok=True)


def _files(data: Path) -> Iterator[tuple[str, os.stat_result]]:
    """Yield each file's relative name and status."""
    for folder, _, names in _walk(data):
        for name in names:
            if name not in LEFT_OUT:
                path = os.path.join(folder, name)
                yield os.path.relpath(path, data), os.lstat(path)


def _folders(data: Path) -> Iterator[str]:
    for folder, folders, _ in _walk(data):
        yield from (os.path.relpath(os.path.join(folder, name), data) for name in folders)


def _walk(data: Path) -> Iterator[tuple[str, list[str], list[str]]]:
    """Walk the data directory. ``pg_replslot`` appears empty, because slots belong to the primary only."""
    for folder, folders, names in os.walk(data):
        folders[:] = [name for name in folders if name not in LEFT_OUT and not folder.endswith("/pg_replslot")]
        yield folder, folders, names
