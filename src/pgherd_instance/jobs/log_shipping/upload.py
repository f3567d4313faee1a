"""Stores a compressed part of the log as ``[DATE/]MEMBER/PERIOD.csv.gz``.

Invariant: no object is replaced, and no content is stored twice. If the name is taken by the same text, an earlier run
or Spilo has stored it. If it is taken by another text, the part becomes ``PERIOD.2.csv.gz``, and so on. That happens
after a member got a new volume, or if ``log_timezone`` is behind the pod's time zone.
"""

from __future__ import annotations

import hashlib
import json
import zlib
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from pgarchive.location import locate
from pgarchive.store import CHUNK, SHORT_PATIENCE, Store, open_store
from pgarchive.system.memory import MEBIBYTE, SMALL_TRANSFER, Budget
from pgherd_instance.jobs.log_shipping import settings

CLIENT = 16 * MEBIBYTE
"""Bytes that the store's client takes."""


@dataclass(frozen=True)
class _Content:
    """A file's pieces. The store can read them again after a failure."""

    file: Path

    def __iter__(self) -> Iterator[bytes]:
        with self.file.open("rb") as stream:
            while piece := stream.read(CHUNK):
                yield piece


class Uploader:
    """Opens the store at the first upload. Methods raise ArchiveError."""

    def __init__(self, variables: Mapping[str, str], patience: float = SHORT_PATIENCE) -> None:
        self._variables, self._patience = variables, patience
        self._store: Store | None = None

    def upload(self, period: str, file: Path) -> str:
        """Store the file unless its text is already stored. Return the object's address."""
        store = self._store = self._store or self._open()
        date = f"{period[:10]}/" if self._variables.get(settings.BY_DATE) else ""
        stem = f"{date}{self._variables[settings.MEMBER]}/{period}"
        name, number = f"{stem}.csv.gz", 1
        while store.stat(name) is not None:
            if _digest(store.read(name)) == _digest(_Content(file)):
                return f"{store}/{name}"
            number += 1
            name = f"{stem}.{number}.csv.gz"
        store.write(name, _Content(file), file.stat().st_size)
        return f"{store}/{name}"

    def _open(self) -> Store:
        Budget().check(CLIENT + SMALL_TRANSFER)
        location = locate(self._variables)
        if location.kind == "file":
            Path(location.path).mkdir(parents=True, exist_ok=True)
            return open_store(self._variables)
        # Imported on demand, because most runs have nothing to upload.
        from pgarchive.store.remote import RemoteStore

        return RemoteStore(replace(location, tags=json.loads(self._variables.get(settings.TAGS, "{}"))), self._patience)


def _digest(packed: Iterable[bytes]) -> bytes:
    """Return the digest of the text in a gzip file; empty if it is not such a file."""
    digest, unpacker = hashlib.sha256(), zlib.decompressobj(wbits=zlib.MAX_WBITS | 16)
    try:
        for piece in packed:
            while piece and not unpacker.eof:
                digest.update(unpacker.decompress(piece, CHUNK))
                piece = unpacker.unconsumed_tail
        digest.update(unpacker.flush())
    except zlib.error:
        return b""
    return digest.digest() if unpacker.eof else b""
