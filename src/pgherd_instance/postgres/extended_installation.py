"""Builds a second PostgreSQL installation that also has the files of the extension images.

The image is read-only, and only PostgreSQL 18 can search further directories for extensions. But every version finds
its libraries and shared files relative to its own executable. So a few programs are copied, and the rest is linked.
``pg_upgrade``, restores and clones then find the extensions without any setting.

Invariant: the installation appears complete or not at all, and never changes while the pod exists.
"""

from __future__ import annotations

import json
import logging
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from pgherd_instance.config.extension_images import Extension, declared
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.paths import INSTALLED, Paths

logger = logging.getLogger(__name__)

COPIED = ("postgres", "pg_config", "pg_ctl", "initdb", "pg_upgrade")
"""Programs that resolve symbolic links to find their installation or the server."""
PROVIDED = "declared-extensions.json"
"""File among the shared files: entry → the extensions and libraries that the database image lacks. The operator reads
it before it removes an entry.
"""


def provide(variables: Mapping[str, str], paths: Paths) -> None:
    """Combine the declared extensions. A failure is only logged, so that the database still starts."""
    try:
        add_extensions(declared(variables, paths), paths)
    except InstanceError as error:
        logger.error("continuing without spec.extensions: %s", error)


def add_extensions(extensions: Sequence[Extension], paths: Paths) -> None:
    """Build ``paths.combined`` unless it exists. Later images override earlier ones. Raises InstanceError."""
    if not extensions or paths.combined.exists():
        return
    root = paths.combined.parent.resolve() / "new"
    try:
        shutil.rmtree(root, ignore_errors=True)
        installed = root / INSTALLED.lstrip("/")
        installed.mkdir(parents=True)
        for original in paths.real(INSTALLED).iterdir():
            major = original.name
            (installed / major).symlink_to(original)
            usable = [extension for extension in extensions if _is_usable(extension, major)]
            if usable and (original / "bin/postgres").exists():
                _extend(root, installed / major, usable)
        root.rename(paths.combined)
    except (OSError, subprocess.CalledProcessError) as error:
        raise InstanceError(f"the extensions cannot be added to PostgreSQL: {error}") from None


def _is_usable(extension: Extension, major: str) -> bool:
    if major in extension.majors and (problem := extension.problem(major)):
        logger.error("%s; it is left out", problem)
    return not extension.problem(major)


def _extend(root: Path, home: Path, extensions: Sequence[Extension]) -> None:
    original = home.readlink()
    for program in COPIED:
        shutil.copy2(original / "bin" / program, _vacate(root, home / "bin" / program))
    directories, originals = _directories(home), _directories(original)
    for moved, before in zip(directories, originals, strict=True):
        if not moved.is_relative_to(root):
            raise InstanceError(f"PostgreSQL {home.name} of this image is not relocatable")
        if not moved.exists():
            _vacate(root, moved).symlink_to(before)
    for extension in extensions:
        trees = extension.libraries(home.name), extension.shared(home.name)
        for tree, target in zip(trees, directories, strict=True):
            for file in tree.rglob("*"):
                # Copied, because an image volume may be mounted noexec. LLVM bitcode is optional, and large.
                if not file.is_dir() and file.relative_to(tree).parts[0] != "bitcode":
                    shutil.copyfile(file, _vacate(root, target / file.relative_to(tree)))
    provided = {extension.name: _provided(extension, home.name, *originals) for extension in extensions}
    _vacate(root, directories[1] / PROVIDED).write_text(json.dumps(provided))


def _provided(extension: Extension, major: str, libraries: Path, shared: Path) -> dict[str, list[str]]:
    controls, modules = extension.shared(major).glob("extension/*.control"), extension.libraries(major).glob("*.so")
    return {
        "extensions": sorted(file.stem for file in controls if not (shared / "extension" / file.name).exists()),
        "libraries": sorted(file.stem for file in modules if not (libraries / file.name).exists()),
    }


def _directories(home: Path) -> list[Path]:
    """Return an installation's directories for libraries and for shared files."""
    command = [str(home / "bin/pg_config"), "--pkglibdir", "--sharedir"]
    return list(map(Path, subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()))


def _vacate(root: Path, file: Path) -> Path:
    """Make room for a file. Each linked directory above it becomes a directory of links, so no original is written."""
    directory = root
    for part in file.relative_to(root).parts[:-1]:
        directory /= part
        if directory.is_symlink():
            original = directory.resolve()
            directory.unlink()
            directory.mkdir()
            for entry in original.iterdir():
                (directory / entry.name).symlink_to(entry)
        directory.mkdir(exist_ok=True)
    file.unlink(missing_ok=True)
    return file
