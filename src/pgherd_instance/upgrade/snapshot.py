"""What replicas need to build the new data from their own files.

After ``pg_upgrade --link`` almost every file of the new data folder is a link to one of the former folder. A replica
that stopped where the primary stopped has the same blocks in the file of the same name: it links its own. All other
files (catalogs, control file, first WAL) are stored whole, as they are before the new server writes for the first time.
So what a replica starts with is the primary's data at rest, and nothing is copied from files that change.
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
    """Write both files; ``place.new`` is not exchanged yet.

    Where there is no room for them, or tablespaces, which cannot be linked, nothing is written, and replicas copy
    everything.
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
        # The control file last: without it the rest is no data.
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
    """Names relative to the data folder."""
    for folder, _, names in _walk(data):
        for name in names:
            if name not in LEFT_OUT:
                path = os.path.join(folder, name)
                yield os.path.relpath(path, data), os.lstat(path)


def _folders(data: Path) -> Iterator[str]:
    for folder, folders, _ in _walk(data):
        yield from (os.path.relpath(os.path.join(folder, name), data) for name in folders)


def _walk(data: Path) -> Iterator[tuple[str, list[str], list[str]]]:
    """Without replication slots, which are the primary's alone; their folder is there."""
    for folder, folders, names in os.walk(data):
        folders[:] = [name for name in folders if name not in LEFT_OUT and not folder.endswith("/pg_replslot")]
        yield folder, folders, names
