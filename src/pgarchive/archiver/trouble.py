"""What keeps WAL from being archived, in a file beside the data, for whoever watches the server.

The file is there as long as the trouble lasts, and is written anew only when it says something new: others are woken by
its changes.
"""

from __future__ import annotations

import json
import os
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from pgarchive.archiver.disk import STATE
from pgarchive.archiver.wal_directory import READY

TROUBLE = "trouble.json"
_STEP = timedelta(minutes=10)


def note(data: Path, problem: object) -> None:
    """WAL of this data folder is not archived, because of ``problem``."""
    file = data.parent / STATE / TROUBLE
    former = read(data)
    now = datetime.now(UTC)
    trouble = {"since": former.get("since") or _text(now), "problem": str(problem)}
    if full := full_at(data, now):
        trouble["full"] = _text(full)
    if trouble != former:
        file.parent.mkdir(parents=True, exist_ok=True)
        unfinished = file.with_suffix(f".{os.getpid()}")
        unfinished.write_text(json.dumps(trouble))
        unfinished.rename(file)


def end(data: Path) -> None:
    """WAL is archived again."""
    (data.parent / STATE / TROUBLE).unlink(missing_ok=True)


def read(data: Path) -> dict[str, Any]:
    """``since``, ``problem`` and perhaps ``full``, when the volume will be full; empty while all is well."""
    try:
        trouble = json.loads((data.parent / STATE / TROUBLE).read_text())
    except (OSError, ValueError):
        return {}
    return trouble if isinstance(trouble, dict) else {}


def full_at(data: Path, now: datetime) -> datetime | None:
    """When the WAL that waits will have filled the volume, if it goes on as it did; None when there is too little to
    tell. Rounded, so that it does not change with each look."""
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
    # The further away, the rougher.
    step = max(_STEP.total_seconds(), seconds // 10)
    return datetime.fromtimestamp((now.timestamp() + seconds) // step * step, UTC)


def _text(time: datetime) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ")
