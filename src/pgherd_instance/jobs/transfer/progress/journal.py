"""The worker's last report on each database, in files that the query reads without a connection."""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Sequence
from pathlib import Path

import msgspec

from pgherd_instance.jobs.transfer.servers.sides import Link
from pgherd_instance.system import whole_files
from pgjobs import Phase
from pgjobs.transfer_progress import DatabaseProgress


def folder_in(directory: Path) -> Path:
    """Return the folder of the journal and the readings, in the transfer's ``directory``."""
    return directory / "progress"


class Journal:
    """Write errors are ignored, because a full disk must not stop the transfer."""

    def __init__(self, directory: Path) -> None:
        self._folder = folder_in(directory)
        self._entries: dict[str, tuple[int, DatabaseProgress]] = {}

    def begin(self, links: Sequence[Link]) -> None:
        """List the databases. If they have changed, or the worker is new, forget all earlier reports and readings."""
        names = [(link.source.name, link.target.name) for link in links]
        if self._entries and names == [(entry.source, entry.target) for _, entry in self._entries.values()]:
            return
        shutil.rmtree(self._folder, ignore_errors=True)
        self._entries = {}
        for number, (source, target) in enumerate(names):
            self._write(number, DatabaseProgress(source=source, target=target))

    def note(self, link: Link, phase: Phase, message: str) -> None:
        """Record a report on one of the listed databases."""
        number, last = self._entries[link.source.name]
        entry = msgspec.structs.replace(last, phase=str(phase), message=message.removeprefix(f"{last.source}: "))
        if entry != last:
            self._write(number, entry)

    def _write(self, number: int, entry: DatabaseProgress) -> None:
        self._entries[entry.source] = (number, entry)
        with contextlib.suppress(OSError):
            whole_files.write(self._folder / f"{number:06}.database", msgspec.json.encode(entry))


def read(directory: Path) -> list[DatabaseProgress]:
    """Return the databases in the worker's order. The list is empty until the worker has reached both servers."""
    entries = []
    for file in sorted(folder_in(directory).glob("[0-9]*.database")):
        with contextlib.suppress(FileNotFoundError):
            entries.append(msgspec.json.decode(file.read_bytes(), type=DatabaseProgress))
    return entries
