"""An archiver that is killed at a chosen call to its store, in a process of its own."""

from __future__ import annotations

import multiprocessing
import os
import signal
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from pgarchive.archiver.disk import Volume
from pgarchive.archiver.service import Service
from pgarchive.codec.codec import codec_of
from pgarchive.store import Listing, Store, StoredObject, open_store
from pgarchive.wal import WalArchive


class DyingStore:
    """Forwards all calls, and kills its process before or after call number ``fatal``. 0 never kills."""

    def __init__(self, store: Store, fatal: int, *, after: bool) -> None:
        self._store, self._fatal, self._after, self._calls = store, fatal, after, 0

    def __str__(self) -> str:
        return str(self._store)

    def _call(self, method: Callable[..., Any], *arguments: Any) -> Any:
        self._calls += 1
        fatal = self._calls == self._fatal
        if fatal and not self._after:
            os.kill(os.getpid(), signal.SIGKILL)
        try:
            return method(*arguments)
        finally:
            if fatal:
                os.kill(os.getpid(), signal.SIGKILL)

    def write(self, name: str, content: Iterable[bytes], expected: int = 0) -> None:
        self._call(self._store.write, name, content)

    def create(self, name: str, content: Iterable[bytes]) -> None:
        self._call(self._store.create, name, content)

    def read(self, name: str, start: int = 0, length: int | None = None) -> Iterator[bytes]:
        pieces: Iterator[bytes] = self._call(self._store.read, name, start, length)
        return pieces

    def stat(self, name: str) -> StoredObject | None:
        stored: StoredObject | None = self._call(self._store.stat, name)
        return stored

    def find(self, names: Sequence[str], *, is_expected: bool = False) -> StoredObject | None:
        stored: StoredObject | None = self._call(self._store.find, names)
        return stored

    def listing(self, name: str) -> Listing:
        listing: Listing = self._call(self._store.listing, name)
        return listing

    def tree(self, name: str, after: str = "") -> Iterator[StoredObject]:
        objects: Iterator[StoredObject] = self._call(self._store.tree, name, after)
        return objects

    def delete(self, names: Iterable[str]) -> None:
        self._call(self._store.delete, names)


def archive_waiting(data: Path, variables: Mapping[str, str], fatal: int, after: bool) -> None:
    """Archive the waiting files as PostgreSQL does: request each one, then mark it as done."""
    store = DyingStore(open_store(variables), fatal, after=after)
    service = Service(data, WalArchive(store, codec_of(variables)), Volume.of(data, variables))
    status = data / "pg_wal" / "archive_status"
    for name in sorted(file.stem for file in status.glob("*.ready")):
        service.push(name)
        (status / f"{name}.ready").rename(status / f"{name}.done")


def survives(data: Path, variables: Mapping[str, str], fatal: int = 0, *, after: bool = False) -> bool:
    """Run ``archive_waiting`` in a separate process. Return False if it was killed."""
    # A plain fork would lack obstore's threads.
    context = multiprocessing.get_context("forkserver")
    context.set_forkserver_preload(["dying_store"])
    process = context.Process(target=archive_waiting, args=(data, dict(variables), fatal, after))
    process.start()
    process.join()
    assert process.exitcode in (0, -signal.SIGKILL)
    return process.exitcode == 0
