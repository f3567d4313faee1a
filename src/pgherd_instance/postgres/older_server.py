"""Refuses data that this image's server would harm (:mod:`pgjobs.older_servers`).

``programs`` is always the ``bin`` directory of the server that would write the data.
"""

from __future__ import annotations

import contextlib
import functools
import logging
import os
import struct
import subprocess
from collections.abc import Iterator
from pathlib import Path

from pgherd_instance.postgres import written_by
from pgherd_instance.system import whole_files
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.volume import VolumeLayout, major_of
from pgjobs.older_servers import OVERRIDE, first_with_column_versions, harms, parse_version, refusal, step_back
from pgjobs.server_versions import ServerVersion

logger = logging.getLogger(__name__)

ATTVER = b"pg_attver="
PG_ATTRIBUTE = 1249
PAGE_SIZE = 8192
# The layouts of PostgreSQL's manual, "Database Page Layout".
_PAGE_HEADER = struct.Struct("=12xH10x")
_ROW_HEADER = struct.Struct("=18xHHB")
_FIFTEEN_BITS, _COLUMN_COUNT, _HAS_NULLS = 0x7FFF, 0x07FF, 0x0001
_AFTER_NAME = 4 + 64
"""Bytes of ``attrelid`` and ``attname``."""
_ONLY_OPTIONS = 0b001
"""The null bitmap of the last columns: ``attoptions``, ``attfdwoptions`` and ``attmissingval``."""


class OlderServer(InstanceError):
    """The server would harm the data. The message has the cure and the override."""


@functools.cache
def installed_version(programs: Path) -> ServerVersion | None:
    """Return the server's version; None if it does not run, which its start reports better."""
    try:
        answer = subprocess.run([programs / "postgres", "--version"], capture_output=True, text=True, check=False)
    except OSError:
        return None
    return parse_version(answer.stdout)


def is_allowed(server: ServerVersion) -> bool:
    return os.environ.get(OVERRIDE) == str(server)


def check_writer(programs: Path, writer: ServerVersion | None) -> str:
    """Log and return a step back that may go ahead; empty if there is none. Raises OlderServer."""
    server = installed_version(programs)
    if server is None or writer is None:
        return ""
    is_harmful = harms(server, writer)
    if is_harmful and not is_allowed(server):
        raise OlderServer(refusal(server, writer, first_with_column_versions(server.major)))
    if not is_harmful and server >= writer:
        return ""
    note = step_back(server, writer)
    logger.warning("%s", note)
    return note


def check_data(programs: Path, data: Path) -> None:
    """Judge a data directory by its record and its catalogs. Raises OlderServer."""
    recorded, server = written_by.read(data), installed_version(programs)
    found = writer_of_catalogs(data, server) if server else None
    check_writer(programs, max(filter(None, (found, recorded.version if recorded else None)), default=None))


def writer_of_catalogs(data: Path, server: ServerVersion, changed_since: float = 0.0) -> ServerVersion | None:
    """Return the lowest version that can have written the catalogs, if ``server`` is older than that."""
    first = first_with_column_versions(server.major)
    return first if first and server < first and has_column_versions(data, changed_since) else None


def check_start(programs: Path, layout: VolumeLayout, *, in_standby_cluster: bool = False) -> None:
    """Judge the volume if its pod has another server than the last time. Raises OlderServer.

    A member whose primary was updated first may still restart, because it may have the only copy of some rows.
    Volumes of 0.2.0 do not name their last server. A standby cluster continues with them, because it only replays.
    """
    server = str(installed_version(programs))
    if layout.last_server.exists() and layout.last_server.read_bytes() == server.encode():
        return
    only_replays = in_standby_cluster and (layout.data / "standby.signal").exists()
    if layout.last_server.exists() or not only_replays:
        check_data(programs, layout.data)
    with contextlib.suppress(OSError):  # a full volume must not prevent the start
        layout.last_server.unlink(missing_ok=True)
        whole_files.write_durably(layout.last_server, server)


def has_column_versions(data: Path, changed_since: float = 0.0) -> bool:
    """True if any database has a column version. Files that are older than the Unix time are skipped.

    This reads the files of ``pg_attribute``, because no server may start on the data yet. Deleted rows count too,
    because they prove as well which server has written the data. Changes that are only in the WAL are not found.
    """
    for database in (*data.glob("base/*"), *data.glob(f"pg_tblspc/*/PG_{major_of(data)}_*/*")):
        # A running server may drop the database, and damaged files are left for PostgreSQL to report.
        with contextlib.suppress(OSError, struct.error):
            changed = (file for file in _catalog_files(database) if file.stat().st_mtime >= changed_since)
            if any(map(_file_has_version, changed)):
                return True
    return False


def _catalog_files(database: Path) -> Iterator[Path]:
    """Yield the segments of ``pg_attribute``. ``VACUUM FULL`` gives it another file number."""
    mapping = (database / "pg_filenode.map").read_bytes()
    _, count = struct.unpack_from("=II", mapping)
    number = dict(struct.iter_unpack("=II", mapping[8 : 8 + 8 * count])).get(PG_ATTRIBUTE, PG_ATTRIBUTE)
    file, segment = database / str(number), 0
    while file.exists():
        yield file
        segment += 1
        file = database / f"{number}.{segment}"


def _file_has_version(file: Path) -> bool:
    with file.open("rb") as stream:
        while page := stream.read(PAGE_SIZE):
            if ATTVER in page and any(map(_row_has_version, _rows(page))):
                return True
    return False


def _rows(page: bytes) -> Iterator[bytes]:
    (end_of_pointers,) = _PAGE_HEADER.unpack_from(page)
    for (pointer,) in struct.iter_unpack("=I", page[_PAGE_HEADER.size : end_of_pointers]):
        start, length = pointer & _FIFTEEN_BITS, pointer >> 17
        if length:
            yield page[start : start + length]


def _row_has_version(row: bytes) -> bool:
    """The same text in a column's name or default must not count, or any user could prevent the server's start."""
    columns, flags, header_size = _ROW_HEADER.unpack_from(row)
    bitmap = int.from_bytes(row[_ROW_HEADER.size : header_size], "little")
    last_three = bitmap << 3 >> (columns & _COLUMN_COUNT)
    return bool(flags & _HAS_NULLS) and last_three == _ONLY_OPTIONS and ATTVER in row[header_size + _AFTER_NAME :]
