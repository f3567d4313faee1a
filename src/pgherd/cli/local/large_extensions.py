"""Downloads large extensions in the background once the local cluster is ready, so that ``up`` does not wait for them.

Waiting for their first use would be too late: it can be a ``CREATE EXTENSION`` of any client, which fails at once.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

from localkube.node import packages, processes
from localkube.node.installation import PackageError
from pgherd.cli.local.home import Home

LOG = "extensions"


def start(home: Home) -> list[str]:
    """Start the download, and return the names of the missing extensions. The next call repeats a failed download."""
    missing = _missing(home.cache)
    if missing:
        with home.log(LOG).open("a") as log:
            subprocess.Popen(
                [sys.executable, "-m", __name__, str(home.cache)],
                env={**os.environ, processes.MARK: _mark(home)},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
    return sorted({name for name, _ in missing})


async def stop(home: Home) -> None:
    """End an unfinished download."""
    await processes.kill_all(_mark(home))


def _mark(home: Home) -> str:
    return f"extensions of {home.directory}"


def _missing(cache: Path) -> list[tuple[str, int]]:
    return [(name, major) for major in packages.MAJORS for name in packages.missing_extensions(major, cache)]


def _download(cache: Path) -> None:
    for name, major in _missing(cache):
        try:
            packages.ensure_extension(name, major, cache)
        except (PackageError, OSError) as error:
            sys.exit(f"cannot download {name}: {error}. Then run pgherd up again")
        sys.stderr.write(f"{name} is available in PostgreSQL {major}\n")


if __name__ == "__main__":
    _download(Path(sys.argv[1]))
