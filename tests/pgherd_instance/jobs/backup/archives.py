"""The variables of a pod that archives to a folder."""

from __future__ import annotations

from pathlib import Path

from pgherd_instance.config.wal_environment import ON_THIS_MACHINE


def archiving(folder: Path) -> dict[str, str]:
    return {"PGHERD_BUCKETS": str(folder), "WAL_S3_BUCKET": ON_THIS_MACHINE}
