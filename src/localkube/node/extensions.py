"""Extensions from conda-forge, for the PostgreSQL that comes from there.

An entry of the lock file, such as ``postgis 18``, has only the packages that the server does not bring. They are added
to the server's directory, so a running server finds them without a restart.

Invariant: the server offers an extension only when all its files are in place.
"""

from __future__ import annotations

import re
from pathlib import Path

from localkube.node import conda
from localkube.node.installation import Progress, exclusive_scratch, make_readable, silent

SMALL = ("vector",)
"""Installed with the server."""
LARGE = ("postgis",)
"""Larger than the server, so nothing waits for them unless it needs them."""
NEEDED = re.compile(r"lib/(?!mod_)[^/]*\.so|share/(extension|gdal|licenses|proj)/")
"""The files that the server can load. The packages' programs would hide the system's on a pod's PATH."""


def pinned(lock: Path, major: int) -> dict[str, conda.Program]:
    """Return the extensions that exist for this version and machine, by their name in ``CREATE EXTENSION``."""
    return {name: program for name in (*SMALL, *LARGE) if (program := conda.locked(lock, f"{name} {major}"))}


def is_installed(name: str, server: Path) -> bool:
    """True if the installation in ``server`` offers the extension."""
    return (server / f"share/extension/{name}.control").exists()


def add(name: str, program: conda.Program, server: Path, place: Path, progress: Progress = silent) -> None:
    """Download an extension into the installation in ``server``, which runs at ``place``, unless it is there. Blocks.

    :raises PackageError: a download failed or does not match the lock file.
    """
    if is_installed(name, server):
        return
    with exclusive_scratch(server) as tree:
        if is_installed(name, server):
            return
        packages = conda.unpack(program, tree, place, progress)
        make_readable(tree)
        files = {Path(path) for paths in packages.values() for path in paths if NEEDED.match(path)}
        for file in sorted(files, key=lambda file: (file.suffix == ".control", file.stem == name)):
            _make_parents(server, file)
            (tree / file).rename(server / file)


def _make_parents(server: Path, file: Path) -> None:
    """Create a file's directories so that the pods' user can enter them, whatever the umask."""
    for parent in reversed(file.parents):
        if not (server / parent).exists():
            (server / parent).mkdir()
            (server / parent).chmod(0o755)
