"""The three JSON documents of a base backup, as WAL-G writes and reads them.

``<name>_backup_stop_sentinel.json`` is written last: without it there is no backup. ``<name>/metadata.json`` repeats
its facts for lists. ``<name>/files_metadata.json`` says for each file whether the backup has it whole, has its changed
blocks, or has nothing because the file did not change since the parent; it can be large, so it is written and read as
a stream.

Version 1 lists the files in the sentinel and has times only in ``metadata.json``. WAL-E wrote neither a version nor a
start LSN. Stored file names have a leading slash unless the backup came over the replication protocol. It is stripped
on reading and always written, because WAL-G needs it to extend a chain.
"""

from __future__ import annotations

import json
import zlib
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import Enum
from typing import Any

from pgarchive.names import BackupName, Segment
from pgarchive.system import json_stream

DATE_FORMAT = "%Y-%m-%dT%H:%M:%S.%fZ"


@dataclass(frozen=True)
class Tablespace:
    """``oid`` names its link below ``pg_tblspc``, ``location`` is where the files were."""

    oid: str
    location: str


@dataclass(frozen=True)
class Parent:
    """An increment's parent: its name and start LSN, the chain's full backup, and the increment's number."""

    name: str
    lsn: int
    full: str
    count: int


@dataclass(frozen=True)
class Backup:
    """Metadata of a base backup. LSNs are integers, sizes are in bytes, times are in UTC.

    ``server_version`` is numeric (170004). ``parent`` is None for a full backup. ``system_identifier`` is 0 in WAL-E
    archives. ``lists_files`` is false if there is no file list. ``no_increment`` is the reason why a full backup was
    taken although an increment was due. ``catalog_size`` is the size of the restored data; read it through
    :mod:`pgarchive.data_size`.
    """

    name: str
    start_lsn: int
    finish_lsn: int
    started: datetime
    finished: datetime
    server_version: int
    system_identifier: int
    data_directory: str = ""
    hostname: str = ""
    parent: Parent | None = None
    tablespaces: tuple[Tablespace, ...] = ()
    uncompressed_size: int = 0
    compressed_size: int = 0
    catalog_size: int = 0
    permanent: bool = False
    lists_files: bool = True
    corrupt_pages: tuple[str, ...] = ()
    """The first few pages that were corrupt on the server."""
    unchecked: str = ""
    """Reason why the server's page checksums could not be verified."""
    version: int = 2
    user_data: Any = None
    no_increment: str = ""
    key: str = ""
    """The fingerprint of its encryption key, if that was recorded."""
    files_checksum: int | None = None
    """The CRC-32 of ``files_metadata.json``, if that was recorded."""

    @property
    def timeline(self) -> int:
        return BackupName.parse(self.name).timeline

    @property
    def major(self) -> int:
        return self.server_version // 10000


class Content(Enum):
    """The form in which a backup stores a file."""

    WHOLE = "whole"
    CHANGED_BLOCKS = "changed blocks"
    UNCHANGED = "unchanged since the parent"


@dataclass(frozen=True)
class File:
    """One entry of ``files_metadata.json``. ``name`` is relative to the data directory, ``modified`` in nanoseconds."""

    name: str
    modified: int
    content: Content = Content.WHOLE


def parse(name: str, sentinel: bytes, metadata: bytes | None, stored: datetime) -> Backup:
    """Parse a sentinel and its optional ``metadata.json``.

    ``stored``, the sentinel's upload time, is the fallback for missing times. Raises ValueError for an invalid
    sentinel.
    """
    document = json.loads(sentinel)
    if not isinstance(document, dict):
        raise ValueError(f"the sentinel of {name} is not a JSON object")
    if document.pop("Checksum", None) not in (None, zlib.crc32(_json(document))):
        raise ValueError(f"the sentinel of {name} does not match its checksum")
    details = _details(metadata, is_needed="FinishTime" not in document)
    if "wal_segment_backup_stop" in document:
        return _of_wal_e(name, document, stored)
    try:
        return Backup(
            name=name,
            start_lsn=int(document["LSN"]),
            finish_lsn=int(document.get("FinishLSN") or details.get("finish_lsn") or document["LSN"]),
            started=_time(document.get("StartTime") or details.get("start_time"), stored),
            finished=_time(document.get("FinishTime") or details.get("finish_time"), stored),
            server_version=int(document.get("PgVersion") or details.get("pg_version") or 0),
            system_identifier=int(document.get("SystemIdentifier") or details.get("system_identifier") or 0),
            data_directory=document.get("DataDir") or details.get("data_dir") or "",
            hostname=document.get("Hostname") or details.get("hostname") or "",
            parent=_parent(document),
            tablespaces=_tablespaces(document.get("Spec") or {}),
            uncompressed_size=int(document.get("UncompressedSize") or 0),
            compressed_size=int(document.get("CompressedSize") or 0),
            catalog_size=int(document.get("DataCatalogSize") or 0),
            # `backup-mark` of WAL-G changes metadata.json only.
            permanent=bool(details.get("is_permanent", document.get("IsPermanent", False))),
            lists_files=not document.get("FilesMetadataDisabled", False),
            corrupt_pages=tuple(map(str, document.get("CorruptPages") or ())),
            unchecked=str(document.get("PagesUnchecked") or ""),
            version=int(document.get("Version") or 1),
            user_data=document.get("UserData"),
            no_increment=str(document.get("NoIncrement") or ""),
            key=str(document.get("KeyFingerprint") or ""),
            files_checksum=document.get("FilesChecksum"),
        )
    except (KeyError, TypeError) as error:
        raise ValueError(f"the sentinel of {name} lacks what a restore needs: {error!r}") from error


def _details(metadata: bytes | None, *, is_needed: bool) -> Mapping[str, Any]:
    """Parse ``metadata.json``. A damaged one may have made the backup permanent, so the backup counts as that."""
    try:
        return dict(json.loads(metadata)) if metadata else {}
    except (ValueError, TypeError) as error:
        if is_needed:
            raise ValueError(f"its metadata.json cannot be read: {error}") from None
        return {"is_permanent": True}


def _of_wal_e(name: str, document: Mapping[str, Any], stored: datetime) -> Backup:
    backup_name = BackupName.parse(name)
    stop = Segment.parse(document["wal_segment_backup_stop"])
    return Backup(
        name=name,
        start_lsn=Segment.parse(backup_name.start).start + int(backup_name.offset or "0", 16),
        finish_lsn=stop.start + int(document.get("wal_segment_offset_backup_stop") or "0", 16),
        started=stored,
        finished=stored,
        server_version=0,
        system_identifier=0,
        tablespaces=_tablespaces(document.get("spec") or {}),
        uncompressed_size=int(document.get("expanded_size_bytes") or 0),
        lists_files=False,
        version=0,
    )


def _time(text: str | None, otherwise: datetime) -> datetime:
    return datetime.fromisoformat(text).astimezone(UTC) if text else otherwise


def _parent(document: Mapping[str, Any]) -> Parent | None:
    if not document.get("DeltaFrom"):
        return None
    return Parent(
        name=document["DeltaFrom"],
        lsn=int(document["DeltaLSN"]),
        full=document["DeltaFullName"],
        count=int(document["DeltaCount"]),
    )


def _tablespaces(specification: Mapping[str, Any]) -> tuple[Tablespace, ...]:
    return tuple(Tablespace(oid, specification[oid]["loc"]) for oid in specification.get("tablespaces") or ())


def sentinel(backup: Backup) -> bytes:
    """Serialize the sentinel, which marks the backup as complete."""
    document: dict[str, Any] = {"LSN": backup.start_lsn}
    if backup.parent:
        # WAL-G needs all four, and ends with a panic when one is missing.
        document |= {
            "DeltaLSN": backup.parent.lsn,
            "DeltaFrom": backup.parent.name,
            "DeltaFullName": backup.parent.full,
            "DeltaCount": backup.parent.count,
        }
    document |= {
        "PgVersion": backup.server_version,
        "FinishLSN": backup.finish_lsn,
        "SystemIdentifier": backup.system_identifier,
        "UncompressedSize": backup.uncompressed_size,
        "CompressedSize": backup.compressed_size,
        "DataCatalogSize": backup.catalog_size,
    }
    if backup.corrupt_pages:
        document["CorruptPages"] = backup.corrupt_pages
    if backup.unchecked:
        document["PagesUnchecked"] = backup.unchecked
    if backup.tablespaces:
        document["Spec"] = {
            "base_prefix": backup.data_directory,
            "tablespaces": [space.oid for space in backup.tablespaces],
            **{space.oid: {"loc": space.location, "link": f"pg_tblspc/{space.oid}"} for space in backup.tablespaces},
        }
    if backup.user_data is not None:
        document["UserData"] = backup.user_data
    if backup.no_increment:
        # WAL-G ignores keys that it does not know.
        document["NoIncrement"] = backup.no_increment
    document |= {
        "ChkpNum": None,
        "Version": 2,
        "StartTime": _text(backup.started),
        "FinishTime": _text(backup.finished),
        "DateFmt": DATE_FORMAT,
        "Hostname": backup.hostname,
        "DataDir": backup.data_directory,
        "IsPermanent": backup.permanent,
    }
    if backup.key:
        document |= {"KeyFingerprint": backup.key, "FilesChecksum": backup.files_checksum}
        document["Checksum"] = zlib.crc32(_json(document))
    return _json(document)


def metadata(backup: Backup) -> bytes:
    """Serialize ``metadata.json``, which backup listings read."""
    document = {
        "start_time": _text(backup.started),
        "finish_time": _text(backup.finished),
        "date_fmt": DATE_FORMAT,
        "hostname": backup.hostname,
        "data_dir": backup.data_directory,
        "pg_version": backup.server_version,
        "start_lsn": backup.start_lsn,
        "finish_lsn": backup.finish_lsn,
        "is_permanent": backup.permanent,
        "system_identifier": backup.system_identifier,
        "uncompressed_size": backup.uncompressed_size,
        "compressed_size": backup.compressed_size,
    }
    if backup.user_data is not None:
        document["user_data"] = backup.user_data
    return _json(document)


def _text(timestamp: datetime) -> str:
    return timestamp.astimezone(UTC).strftime(DATE_FORMAT)


def _json(document: object) -> bytes:
    return json.dumps(document, separators=(",", ":")).encode()


def read_files(chunks: Iterable[bytes]) -> Iterator[tuple[str, Content]]:
    """Name and content of the files that a document lists: ``files_metadata.json``, or the sentinel itself in version
    1."""
    for name, facts in json_stream.entries(chunks, "Files"):
        content = Content.WHOLE
        if facts.get("IsSkipped"):
            content = Content.UNCHANGED
        elif facts.get("IsIncremented"):
            content = Content.CHANGED_BLOCKS
        yield name.strip("/"), content


def read_parts(chunks: Iterable[bytes]) -> Iterator[tuple[str, frozenset[str]]]:
    """Yield the tars that have files, with those files, from the same document as :func:`read_files`."""
    for name, files in json_stream.entries(chunks, "TarFileSets"):
        if files:
            yield name, frozenset(file.strip("/") for file in files)


def read_sizes(chunks: Iterable[bytes]) -> Mapping[str, int]:
    """Return the stored size of each tar, from the same document. Older backups and those of WAL-G have none."""
    return dict(json_stream.entries(chunks, "TarSizes"))


def files_document(
    files: Iterable[File], parts: Iterable[tuple[str, Iterable[str]]], sizes: Mapping[str, int] | None = None
) -> Iterator[bytes]:
    """Yield ``files_metadata.json`` in chunks. ``parts`` has the name of each tar and the files in it."""
    yield b'{"Files":{'
    yield from _pairs((f"/{file.name}", _facts(file)) for file in files)
    yield b'},"TarFileSets":{'
    yield from _pairs((part, [f"/{name}" for name in names]) for part, names in parts)
    if sizes:
        yield b'},"TarSizes":{'
        yield from _pairs(sizes.items())
    yield b"}}"


def _pairs(pairs: Iterable[tuple[str, object]]) -> Iterator[bytes]:
    for number, (key, value) in enumerate(pairs):
        yield (b"," if number else b"") + _json(key) + b":" + _json(value)


def _facts(file: File) -> Mapping[str, object]:
    return {
        "IsIncremented": file.content is Content.CHANGED_BLOCKS,
        "IsSkipped": file.content is Content.UNCHANGED,
        "MTime": _nanoseconds(file.modified),
    }


def _nanoseconds(timestamp: int) -> str:
    """Format at full precision: WAL-G's next increment treats files with equal times as unchanged."""
    seconds, fraction = divmod(timestamp, 10**9)
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%dT%H:%M:%S}.{fraction:09d}Z"
