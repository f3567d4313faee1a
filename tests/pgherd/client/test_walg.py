"""WAL-G's backup list is converted to pgarchive's format."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

from pgherd.client.recovery.walg import backups

FULL = {
    "backup_name": "base_000000020000000000000004",
    "time": "2026-03-02T01:00:10Z",
    "wal_file_name": "000000020000000000000004",
    "start_time": "2026-03-02T01:00:00.1Z",
    "finish_time": "2026-03-02T01:00:09.5Z",
    "pg_version": 170005,
    "start_lsn": 0x104000028,
    "finish_lsn": 0x104000158,
    "is_permanent": False,
    "system_identifier": 7722163739501047039,
    "uncompressed_size": 40_000_000,
    "compressed_size": 9_000_000,
}
INCREMENT = {
    **FULL,
    "backup_name": "base_000000020000000000000007_D_000000020000000000000004",
    "finish_time": "2026-03-03T01:00:04Z",
}


def test_increments_name_their_parent() -> None:
    full, increment = backups(json.dumps([INCREMENT, FULL]).encode())
    assert (full["name"], full["parent"], full["timeline"]) == (FULL["backup_name"], None, 2)
    assert (full["startLsn"], full["compressedSize"]) == ("1/4000028", 9_000_000)
    assert increment["parent"] == FULL["backup_name"]


def test_an_archive_without_backups(tmp_path: Path) -> None:
    """WAL-G prints nothing in that case, and our own wal-g prints an empty list."""
    assert backups(b"") == []
    command = [sys.executable, "-m", "pgarchive", "wal-g", "backup-list", "--detail", "--json"]
    done = subprocess.run(command, env={"WALG_FILE_PREFIX": str(tmp_path)}, capture_output=True, check=True)
    assert backups(done.stdout) == []
