"""Tries whether the data that is about to take over can write to its archive. Leaves nothing there, if it may delete.

A rollback does not ask: it repairs a cluster, and must work without the archive.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from pgarchive.errors import ArchiveError, Refused
from pgarchive.names import WAL_DIRECTORY
from pgarchive.store.directory import INCOMING
from pgarchive.wal import open_archive
from pgherd_instance.config import own_archive, wal_environment
from pgherd_instance.config.environment import parse, with_secret_files
from pgherd_instance.config.site import site_variables
from pgherd_instance.postgres import sessions


def find(conninfo: str, major: str) -> list[str]:
    """Return a message if the cluster archives, and this version could not. ``conninfo`` names the primary."""
    environment = parse(with_secret_files(os.environ))
    variables = wal_environment.variables(environment, wal_environment.OWN, major)
    with sessions.connect(conninfo) as server:
        if not variables or sessions.value(server, "SHOW archive_mode") == "off":
            return []
    try:
        with ExitStack() as stack:
            if missing := own_archive.missing_directory(environment, major):
                stack.enter_context(_temporarily(missing))
            _write({**site_variables(environment), **variables})
    except (ArchiveError, OSError) as error:
        fix = "" if "To fix" in str(error) else ". To fix: make it writable, or set the parameter archive_mode to off"
        return [f"PostgreSQL {major} cannot write to the archive: {error}{fix}"]
    return []


@contextmanager
def _temporarily(missing: own_archive.MissingDirectory) -> Iterator[None]:
    """Create the directory for the block. One that stayed would say that the cluster has had this version."""
    missing.create()
    try:
        yield
    finally:
        root = Path(missing.path)
        for directory in (root / WAL_DIRECTORY, root / INCOMING, root):
            with suppress(OSError):
                directory.rmdir()


def _write(variables: Mapping[str, str]) -> None:
    """Store an empty object among the WAL. A bucket may forbid deleting or replacing it, so each has its own name."""
    store, name = open_archive(variables).store, f"{WAL_DIRECTORY}/write-probe-{time.time_ns()}"
    store.create(name, [b""])
    with suppress(Refused):
        store.delete([name])
