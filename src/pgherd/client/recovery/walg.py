"""Parses WAL-G's backup list from Spilo pods.

The list says nothing about WAL, so the recovery windows are unknown.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

LIST = ("envdir", "/run/etc/wal-e.d/env", "wal-g", "backup-list", "--detail", "--json")


def backups(answer: bytes) -> list[dict[str, Any]]:
    """Convert the list to the format of ``pgarchive list --json``, oldest first. Raises ValueError or KeyError.

    Without a backup WAL-G prints no list.
    """
    return sorted(map(_described, json.loads(answer) if answer.strip() else ()), key=lambda one: str(one["finished"]))


def _described(entry: Mapping[str, Any]) -> dict[str, Any]:
    name = str(entry["backup_name"])
    return {
        "name": name,
        "started": entry["start_time"],
        "finished": entry["finish_time"],
        "startLsn": _position(entry["start_lsn"]),
        "finishLsn": _position(entry["finish_lsn"]),
        "timeline": int(name.removeprefix("base_")[:8], 16),
        # The name of an incremental backup ends with the first WAL segment of its parent.
        "parent": f"base_{name.partition('_D_')[2]}" if "_D_" in name else None,
        "permanent": bool(entry.get("is_permanent")),
        "serverVersion": entry.get("pg_version"),
        "systemIdentifier": str(entry.get("system_identifier")),
        "uncompressedSize": entry.get("uncompressed_size") or 0,
        "compressedSize": entry.get("compressed_size") or 0,
    }


def _position(lsn: int) -> str:
    """Format an LSN in PostgreSQL's notation."""
    return f"{lsn >> 32:X}/{lsn & 0xFFFFFFFF:X}"
