"""Finds the newest commit on a volume or in an archive. It reads the WAL, so it needs no server and no pgherd."""

from __future__ import annotations

import io
import re
import struct
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import lz4.frame

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform
from tests.system.e2e.interruptions.writer import MARK

PAGE, SHORT_HEADER, LONG_HEADER, HAS_LONG_HEADER = 8192, 24, 40, 0x02
COMMITS_WITHIN = 1 << 20
"""Bytes of other sessions' WAL that may lie between a row and its commit."""
_ROW = re.compile(rf"{MARK} (\d+) in (\d+);".encode())
_COMMIT = rb".{8}[\x00\x80]\x01\x00\x00"
"""A record's header after its transaction: the previous record, XLOG_XACT_COMMIT, RM_XACT_ID and padding."""
_ARCHIVED_WAL = re.compile(r"/wal_(005|tails)/[0-9A-F]{24}[^/.]*\.lz4$")


def newest_on_volumes(place: Platform, clusters: Iterable[Cluster], lost: str) -> dict[str, int]:
    """Return the newest row of each member except ``lost``. A volume that is being deleted does not count."""
    kept = (
        name.removeprefix("pgdata-")
        for cluster in clusters
        for name, claim in cluster.children("persistentvolumeclaims").items()
        if name.startswith("pgdata-")
        and claim["spec"].get("volumeName")
        and "deletionTimestamp" not in claim["metadata"]
    )
    return {member: newest_row(wal_on_volume(place.volume(member))) for member in sorted(kept) if member != lost}


def newest_row(files: Iterable[bytes]) -> int:
    """Return the highest row whose commit record is in these WAL files, or 0."""
    records = b"".join(content for file in files for content in _pages(file))
    for found in sorted(_ROW.finditer(records), key=lambda found: int(found[1]), reverse=True):
        commit = re.compile(re.escape(struct.pack("<I", int(found[2]) % 2**32)) + _COMMIT, re.DOTALL)
        if commit.search(records, found.end(), found.end() + COMMITS_WITHIN):
            return int(found[1])
    return 0


def _pages(file: bytes) -> Iterator[bytes]:
    """Yield the used pages without their headers, which can split a record."""
    for start in range(0, len(file), PAGE):
        if any(file[start : start + 2]):
            header = LONG_HEADER if file[start + 2] & HAS_LONG_HEADER else SHORT_HEADER
            yield file[start + header : start + PAGE]


def wal_on_volume(volume: Path) -> Iterator[bytes]:
    """Yield the WAL of all data directories on a volume, including those that are kept for a rollback."""
    for control in sorted(volume.glob("pgroot/*/global/pg_control")):
        for file in sorted(control.parents[1].glob(f"pg_wal/{'[0-9A-F]' * 24}")):
            with suppress(FileNotFoundError):  # a running server recycles it
                yield file.read_bytes()


def wal_in_folder(archives: Path, since: float = 0) -> Iterator[bytes]:
    """Yield the WAL files that were stored after the Unix time ``since``."""
    for file in sorted(archives.rglob("*.lz4")):
        if _ARCHIVED_WAL.search(str(file)):
            with suppress(FileNotFoundError):  # the complete segment replaces its tails
                if file.stat().st_mtime >= since:
                    yield _decompressed(file.read_bytes())


def wal_in_bucket(client: Any, bucket: str) -> Iterator[bytes]:
    for page in client.get_paginator("list_objects_v2").paginate(Bucket=bucket):
        for key in filter(_ARCHIVED_WAL.search, (one["Key"] for one in page.get("Contents", ()))):
            with suppress(client.exceptions.NoSuchKey):
                yield _decompressed(client.get_object(Bucket=bucket, Key=key)["Body"].read())


def _decompressed(frames: bytes) -> bytes:
    with lz4.frame.open(io.BytesIO(frames)) as stream:
        return stream.read()
