"""The status file that reports why WAL is not being archived.

It exists next to the data directory while the failure lasts. It is rewritten only when its content changes, because
each change wakes its watchers.
"""

from __future__ import annotations

import json
import os
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from pgarchive.archiver.wal_directory import READY
from pgarchive.names import STATE_DIRECTORY
from pgarchive.system.durability import write_whole
from pgjobs.values import format_time

TROUBLE = "trouble.json"
_STEP = timedelta(minutes=10)


def note(data: Path, problem: object) -> None:
    """Record that archiving fails with ``problem``."""
    file = data.parent / STATE_DIRECTORY / TROUBLE
    previous = read(data)
    now = datetime.now(UTC)
    trouble = {"since": previous.get("since") or format_time(now), "problem": str(problem)}
    if full := full_at(data, now):
        trouble["full"] = format_time(full)
    if trouble != previous:
        file.parent.mkdir(parents=True, exist_ok=True)
        write_whole(file, json.dumps(trouble))


def end(data: Path) -> None:
    """Record that archiving works again."""
    (data.parent / STATE_DIRECTORY / TROUBLE).unlink(missing_ok=True)


def read(data: Path) -> dict[str, Any]:
    """Return ``since``, ``problem`` and optionally ``full`` (when the volume fills up); empty if archiving works."""
    try:
        trouble = json.loads((data.parent / STATE_DIRECTORY / TROUBLE).read_text())
    except (OSError, ValueError):
        return {}
    return trouble if isinstance(trouble, dict) else {}


def full_at(data: Path, now: datetime) -> datetime | None:
    """Estimate when unarchived WAL will fill the volume at the current rate; None without enough data.

    The result is rounded so that it stays stable between checks.
    """
    wal = data / "pg_wal"
    files = list((wal / "archive_status").glob(f"*{READY}"))
    waiting = [file.stat().st_mtime for file in files]
    if len(waiting) < 3 or max(waiting) - min(waiting) < 1:
        return None
    volume, size = os.statvfs(wal), max((wal / file.stem).stat().st_size for file in files)
    per_second = (len(waiting) - 1) * size / (max(waiting) - min(waiting))
    seconds = volume.f_bavail * volume.f_frsize / per_second
    if seconds > timedelta(days=30).total_seconds():
        return None
    # Round distant estimates more coarsely.
    step = max(_STEP.total_seconds(), seconds // 10)
    return datetime.fromtimestamp((now.timestamp() + seconds) // step * step, UTC)
