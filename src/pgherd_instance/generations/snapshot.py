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

from pgherd_instance.generations.journal import Journal
from pgherd_instance.postgres.data_directory import CONTROL
from pgherd_instance.system import tablespaces, whole_files
from pgherd_instance.system.volume import VolumeLayout

logger = logging.getLogger(__name__)

LINKS, FILES = "links.json", "files.tar"
LEFT_OUT = frozenset({"pg_upgrade_output.d", "postmaster.opts", "postmaster.pid"})


def write(layout: VolumeLayout, entry: Journal) -> None:
    """Write the snapshot, before ``layout.new`` is swapped in.

    If space is short or there are tablespaces, which cannot be linked, nothing is written and replicas take a full
    copy.
    """
    if tablespaces.exist(layout.data):
        return
    try:
        _write(layout, entry)
    except OSError as error:
        delete(layout)
        logger.warning("replicas will copy everything: %s", error)


def _write(layout: VolumeLayout, entry: Journal) -> None:
    with tarfile.open(layout.directory / FILES, "w") as archive:
        # The keeper copies the leader. If it is the only replica, the files would only lengthen the pause.
        links = [] if entry.keeper and entry.members == 2 else _add_files(layout, archive)
    description = {
        "identifiers": entry.identifiers,
        "checkpoint": entry.checkpoint,
        "keeper": entry.keeper,
        "links": links,
    }
    whole_files.write_durably(layout.directory / LINKS, json.dumps(description))


def _add_files(layout: VolumeLayout, archive: tarfile.TarFile) -> list[tuple[str, str, int]]:
    """Save the files that are new. Return the others, each with its old name and its size."""
    previous = {(stat.st_dev, stat.st_ino): name for name, stat in _files(layout.data)}
    links: list[tuple[str, str, int]] = []
    for directory in _directories(layout.new):
        archive.add(layout.new / directory, directory, recursive=False)
    # The control file comes last, so that a partial snapshot is never valid.
    for name, stat in sorted(_files(layout.new), key=lambda file: file[0] == CONTROL):
        origin = previous.get((stat.st_dev, stat.st_ino))
        if origin is None:
            archive.add(layout.new / name, name)
        else:
            links.append((name, origin, stat.st_size))
    return links


def delete(layout: VolumeLayout) -> None:
    for name in (LINKS, FILES):
        (layout.directory / name).unlink(missing_ok=True)


def _files(data: Path) -> Iterator[tuple[str, os.stat_result]]:
    """Yield each file's relative name and status."""
    for directory, _, names in _walk(data):
        for name in names:
            if name not in LEFT_OUT:
                path = os.path.join(directory, name)
                yield os.path.relpath(path, data), os.lstat(path)


def _directories(data: Path) -> Iterator[str]:
    for directory, directories, _ in _walk(data):
        yield from (os.path.relpath(os.path.join(directory, name), data) for name in directories)


def _walk(data: Path) -> Iterator[tuple[str, list[str], list[str]]]:
    """Walk the data directory. ``pg_replslot`` appears empty, because slots belong to the primary only."""
    for directory, directories, names in os.walk(data):
        directories[:] = [
            name for name in directories if name not in LEFT_OUT and not directory.endswith("/pg_replslot")
        ]
        yield directory, directories, names
