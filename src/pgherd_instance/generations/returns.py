"""Tells the archive that data has returned after it was set aside (:mod:`pgarchive.unrecorded`).

A rollback must not wait for the archive. It leaves a note in the data directory, and the backup program records it.
"""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path

from pgarchive import switches
from pgarchive.archive import Archive
from pgarchive.names import is_segment
from pgherd_instance.postgres.data_directory import control
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system import whole_files
from pgherd_instance.system.supervision import RETURNED


def note(layout: InstanceLayout, data: Path) -> None:
    """Note that the stopped cluster ``data`` has been absent from its last write to the WAL until now."""
    timeline = int(control(layout, data)["Latest checkpoint's TimeLineID"])
    now = datetime.now(UTC)
    writes = (file.stat().st_mtime for file in (data / "pg_wal").iterdir() if is_segment(file.name))
    start = datetime.fromtimestamp(max(writes, default=now.timestamp()), UTC)
    absent = f"{timeline:08X}_{start:%Y%m%dT%H%M%S.%fZ}_{now:%Y%m%dT%H%M%S.%fZ}"
    whole_files.write_durably(data / RETURNED, "".join(f"{one}\n" for one in (*_unrecorded(data), absent)))


def record(archive: Archive, data: Path) -> None:
    """Move the notes to the archive. Raises Unavailable."""
    switches.upload_unrecorded(archive.store, _unrecorded(data))
    (data / RETURNED).unlink(missing_ok=True)


def _unrecorded(data: Path) -> list[str]:
    try:
        return (data / RETURNED).read_text().split()
    except FileNotFoundError:
        return []
