"""Base backups as WAL-G lists them, in pods of the reference's image.

It says nothing of the WAL between them, so which moments can be restored is not known.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

LIST = ("envdir", "/run/etc/wal-e.d/env", "wal-g", "backup-list", "--detail", "--json")


def backups(answer: bytes) -> list[dict[str, Any]]:
    """The same facts as ``pgarchive list --json`` has of each, the oldest first. Raises ValueError, KeyError.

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
        # An increment's name ends with the file of WAL at which the backup began that it builds on.
        "parent": f"base_{name.partition('_D_')[2]}" if "_D_" in name else None,
        "permanent": bool(entry.get("is_permanent")),
        "serverVersion": entry.get("pg_version"),
        "systemIdentifier": str(entry.get("system_identifier")),
        "uncompressedSize": entry.get("uncompressed_size") or 0,
        "compressedSize": entry.get("compressed_size") or 0,
    }


def _position(lsn: int) -> str:
    """As PostgreSQL writes it."""
    return f"{lsn >> 32:X}/{lsn & 0xFFFFFFFF:X}"
