"""Programs for checks and tests: the conda-forge builds pinned in ``programs.json``, downloaded once per user.

.venv/bin/python hack/installers/programs.py helm        prints the path, downloading where needed
"""

from __future__ import annotations

import json
import os
import platform
import shutil
import sys
from pathlib import Path

LOCK = Path(__file__).with_name("programs.json")


class Missing(Exception):
    """The program is not available. The message says why."""


def present(name: str) -> Path | None:
    """Return an installed program, preferring the user's own."""
    own = shutil.which(name)
    if own:
        return Path(own)
    program = place_of(name) / "bin" / name
    return program if program.exists() else None


def find(name: str) -> Path:
    """Return the pinned version, downloading it if needed. Without a network, use the one on the PATH.

    ``helm@3`` names another major version. Needs the packages of ``.venv``.

    :raises Missing: neither is available.
    """
    from localkube.node import conda
    from localkube.node.installation import PackageError

    program = conda.locked(LOCK, name)
    try:
        if not program:
            raise PackageError(f"conda-forge had none for {platform.machine()}. To fix: install {name}")
        return conda.install(program, place_of(name)) / "bin" / name.partition("@")[0]
    except PackageError as error:
        own = shutil.which(name)
        if own:
            return Path(own)
        raise Missing(f"{name} is not on the path and could not be downloaded: {error}") from None


def place_of(name: str) -> Path:
    """Return the path of the pinned version. This avoids ``localkube``, which needs third-party packages."""
    version = json.loads(LOCK.read_text())[name].get(platform.machine(), {}).get("version", "none")
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    return cache / "pgherd" / f"{name}-{version}"


if __name__ == "__main__":
    try:
        print(find(sys.argv[1]))
    except Missing as reason:
        sys.exit(str(reason))
