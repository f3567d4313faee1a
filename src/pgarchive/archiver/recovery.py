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
from pgarchive.errors import ArchiveError, Damaged, Unavailable
from pgarchive.wal import WalArchive, open_archive

POLL_INTERVAL = 0.05


class _Recovery:
    def __init__(self, loader: Loader) -> None:
        self._loader = loader
        self.failure: ArchiveError | None = None

    def push(self, name: str) -> None:
        raise ArchiveError(f"{name} is not archived: this archive is only read")

    def fetch(self, name: str, target: Path, *, patiently: bool) -> None:
        try:
            patient(lambda: self._loader.fetch(name, target, or_tail=patiently), PATIENCE if patiently else 0)
        except (Damaged, Unavailable) as error:
            # Only a patient request ends the recovery when it fails.
            self.failure = error if patiently else None
            raise


@contextlib.contextmanager
def fetching(
    variables: Mapping[str, str], data: Path, archive: WalArchive | None = None, last: int | None = None
) -> Iterator[str]:
    """Yield a ``restore_command`` for the server on ``data``. Raises ConfigurationError.

    The server should have the variables too. The command uses them if this process does not answer.
    ``archive`` is read instead of the one that they configure. ``last`` is that of ``Loader``.

    If the block fails after a file could not be fetched, it raises that Damaged or Unavailable instead.
    """
    loader = Loader(archive or open_archive(variables), data / "pg_wal" / "ahead", threads_of(variables), last)
    recovery = _Recovery(loader)
    with (
        contextlib.closing(loader),
        tempfile.TemporaryDirectory(prefix="pgf-") as directory,
        Server(Path(directory, "socket"), recovery) as server,
    ):
        threading.Thread(target=server.serve_forever, args=(POLL_INTERVAL,), daemon=True, name="fetching").start()
        try:
            yield settings.restore_command(Path(directory, "socket"), Path(directory))
        except Exception as error:
            if recovery.failure is None:
                raise
            raise recovery.failure from error
        finally:
            server.shutdown()
