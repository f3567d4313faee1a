"""PostgreSQL's list of a backup's files (``backup_manifest``).

``pg_verifybackup`` checks a restored directory against it, and PostgreSQL 17 and later use it as the base of an
incremental backup. It is streamed in both directions. Its last line is the SHA-256 of all preceding lines. Format:
https://www.postgresql.org/docs/current/backup-manifest-format.html.
"""

from __future__ import annotations

import hashlib
import json
import re
import struct
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime

from pgarchive.sentinel import Backup
from pgarchive.system import json_stream
from pgjobs.values import format_lsn

_RELATION = re.compile(r"(?:base|pg_tblspc)/.*?(?:INCREMENTAL\.)?\d+(?:\.\d+)?")
"""Main forks of tables and indexes, the only files that increments of WAL-G's form may change."""


@dataclass(frozen=True)
class Entry:
    """One file. ``size`` in bytes, ``modified`` in seconds since 1970, ``checksum`` is its CRC32C, or None if
    unknown."""

    name: str
    size: int
    modified: int
    checksum: int | None = None


def manifest(backup: Backup, entries: Iterable[Entry]) -> Iterator[bytes]:
    """Yield the backup manifest in chunks."""
    digest = hashlib.sha256()
    for piece in _body(backup, entries):
        digest.update(piece)
        yield piece
    yield b'"Manifest-Checksum": "' + digest.hexdigest().encode() + b'"}\n'


def _body(backup: Backup, entries: Iterable[Entry]) -> Iterator[bytes]:
    if backup.major >= 17:
        yield b'{ "PostgreSQL-Backup-Manifest-Version": 2,\n'
        yield f'"System-Identifier": {backup.system_identifier},\n'.encode()
    else:
        yield b'{ "PostgreSQL-Backup-Manifest-Version": 1,\n'
    yield b'"Files": ['
    for number, entry in enumerate(entries):
        yield (b",\n" if number else b"\n") + json.dumps(_file(entry)).encode()
    wal = {
        "Timeline": backup.timeline,
        "Start-LSN": format_lsn(backup.start_lsn),
        "End-LSN": format_lsn(backup.finish_lsn),
    }
    yield b'\n],\n"WAL-Ranges": [\n' + json.dumps(wal).encode() + b"\n],\n"


def _file(entry: Entry) -> dict[str, object]:
    raw = entry.name.encode("utf-8", "surrogateescape")
    try:
        path = {"Path": raw.decode()}
    except UnicodeDecodeError:
        path = {"Encoded-Path": raw.hex()}
    facts: dict[str, object] = {
        **path,
        "Size": entry.size,
        "Last-Modified": f"{datetime.fromtimestamp(entry.modified, UTC):%Y-%m-%d %H:%M:%S} GMT",
    }
    if entry.checksum is not None:
        facts |= {"Checksum-Algorithm": "CRC32C", "Checksum": struct.pack("<I", entry.checksum).hex()}
    return facts


def read(chunks: Iterable[bytes]) -> Iterator[Entry]:
    """The files of a manifest. Checksums of other kinds than CRC32C count as unknown."""
    for facts in json_stream.entries(chunks, "Files"):
        name = facts.get("Path") or bytes.fromhex(facts["Encoded-Path"]).decode("utf-8", "surrogateescape")
        modified = datetime.strptime(facts["Last-Modified"], "%Y-%m-%d %H:%M:%S GMT").replace(tzinfo=UTC)
        checksum = None
        if facts.get("Checksum-Algorithm") == "CRC32C":
            checksum = struct.unpack("<I", bytes.fromhex(facts["Checksum"]))[0]
        yield Entry(name, facts["Size"], int(modified.timestamp()), checksum)


def base_of_increment(parent: Backup, chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Reduce the parent's manifest to relations, so that the server sends all other files in full.

    WAL-G applies increments only to those. An increment of ``global/1260`` would restore a cluster without its roles.
    """
    return manifest(parent, (entry for entry in read(chunks) if _RELATION.fullmatch(entry.name)))
