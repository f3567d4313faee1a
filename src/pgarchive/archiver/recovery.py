"""Fetches WAL ahead for one recovery, in the process that waits for it. The daemon serves only its member's server."""

from __future__ import annotations

import contextlib
import tempfile
import threading
from collections.abc import Iterator, Mapping
from pathlib import Path

from pgarchive.archiver import settings
from pgarchive.archiver.loader import Loader, threads_of
from pgarchive.archiver.server import Server
from pgarchive.archiver.service import PATIENCE, patient
from pgarchive.errors import ArchiveError
from pgarchive.wal import open_archive

POLL_INTERVAL = 0.05


class _Recovery:
    def __init__(self, loader: Loader) -> None:
        self._loader = loader

    def push(self, name: str) -> None:
        raise ArchiveError(f"{name} is not archived: this archive is only read")

    def fetch(self, name: str, target: Path, *, patiently: bool) -> None:
        patient(lambda: self._loader.fetch(name, target, or_tail=patiently), PATIENCE if patiently else 0)


@contextlib.contextmanager
def fetching(variables: Mapping[str, str], data: Path) -> Iterator[str]:
    """Yield a ``restore_command`` for the server on ``data``. Raises ConfigurationError.

    The server should have the variables too. The command uses them if this process does not answer.
    """
    loader = Loader(open_archive(variables), data / "pg_wal" / "ahead", threads_of(variables))
    with (
        contextlib.closing(loader),
        tempfile.TemporaryDirectory(prefix="pgf-") as directory,
        Server(Path(directory, "socket"), _Recovery(loader)) as server,
    ):
        threading.Thread(target=server.serve_forever, args=(POLL_INTERVAL,), daemon=True, name="fetching").start()
        try:
            yield settings.restore_command(Path(directory, "socket"), Path(directory))
        finally:
            server.shutdown()
