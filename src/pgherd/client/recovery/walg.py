"""Parses WAL-G's backup list from Spilo pods.

The list says nothing about WAL, so gaps are unknown. Only the primary knows where the archive ends.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from pgarchive.names import Segment
from pgjobs.values import format_lsn

LIST = ("envdir", "/run/etc/wal-e.d/env", "wal-g", "backup-list", "--detail", "--json")
ARCHIVED = """
SELECT extract(epoch FROM last_archived_time), last_archived_wal, bytes_per_wal_segment
FROM pg_stat_archiver, pg_control_init() WHERE last_archived_wal IS NOT NULL
"""


def backups(answer: bytes) -> list[dict[str, Any]]:
    """Convert the list to the format of ``pgarchive list --json``, oldest first. Raises ValueError or KeyError.

    Without a backup WAL-G prints no list.
    """
    return sorted(map(_described, json.loads(answer) if answer.strip() else ()), key=lambda one: str(one["finished"]))


def end_of_archive(row: str) -> tuple[datetime, str]:
    """Return the time and the WAL position for the row of :data:`ARCHIVED`. Only a segment proves a position."""
    seconds, name, size = row.split("|")
    end = Segment.parse(name, int(size)).start + int(size) if "." not in name else 0
    return datetime.fromtimestamp(float(seconds), UTC), format_lsn(end)


def _described(entry: Mapping[str, Any]) -> dict[str, Any]:
    name = str(entry["backup_name"])
    return {
        "name": name,
        "started": entry["start_time"],
        "finished": entry["finish_time"],
        "startLsn": format_lsn(entry["start_lsn"]),
        "finishLsn": format_lsn(entry["finish_lsn"]),
        "timeline": int(name.removeprefix("base_")[:8], 16),
        # The name of an incremental backup ends with the first WAL segment of its parent.
        "parent": f"base_{name.partition('_D_')[2]}" if "_D_" in name else None,
        "permanent": bool(entry.get("is_permanent")),
        "serverVersion": entry.get("pg_version"),
        "systemIdentifier": str(entry.get("system_identifier")),
        "uncompressedSize": entry.get("uncompressed_size") or 0,
        "compressedSize": entry.get("compressed_size") or 0,
    }
