"""``pgherd down`` and ``pgherd local reset``."""

from __future__ import annotations

import asyncio
import os
import shutil
from pathlib import Path

from localkube import supervisor
from localkube.node.processes import end_pods
from pgherd.cli.invocation import confirm
from pgherd.cli.local import large_extensions
from pgherd.cli.local.home import Home
from pgherd.cli.local.progress import Steps
from pgherd.cli.output import note
from pgherd.errors import LocalError


def down(directory: Path) -> None:
    """Stop the operator, localkube and the pods, including processes orphaned by an earlier kill."""
    home = Home(directory)
    if home.settings is None:
        note(f"nothing to stop: there is no local cluster in {directory}")
        return
    _stop(home)
    note(f"The data stays in {directory}; pgherd up resumes with it.")


def _stop(home: Home) -> None:
    with Steps().step("Stopping operator, pods and localkube"):
        try:
            supervisor.stop(home.directory)
        except supervisor.SupervisorError as error:
            raise LocalError(str(error)) from None
        asyncio.run(end_pods(home.data))
        asyncio.run(large_extensions.stop(home))


def reset(directory: Path, *, yes: bool) -> None:
    """Stop the cluster and delete everything that ``up`` created, except downloaded programs."""
    home = Home(directory)
    if not home.settings_file.exists():  # not parsed: a reset must also work if the file is corrupt
        note(f"nothing to remove: there is no local cluster in {directory}")
        return
    confirm(f"Remove the local cluster in {directory} with all its databases? This cannot be undone.", yes=yes)
    _stop(home)
    for entry in home.made:
        try:
            shutil.rmtree(entry) if entry.is_dir() and not entry.is_symlink() else entry.unlink(missing_ok=True)
        except OSError as error:
            raise LocalError(f"{entry}: cannot be removed ({os.strerror(error.errno or 0)})") from None
    note(f"Removed. Downloaded programs stay in {home.cache}")
