"""Checks that ``spec.walVolume`` has space for the WAL that the parameters let PostgreSQL keep."""

from __future__ import annotations

import math

from pgherd.api.quantity import parse
from pgherd.desired.context import Context
from pgherd.desired.patroni.server_parameters import amount
from pgherd.desired.patroni.tuning import WAL_VOLUME_SHARE
from pgherd.errors import Fault

MEBIBYTE = 2**20
DEFAULTS = {"max_wal_size": 1024 * MEBIBYTE, "wal_keep_size": 128 * MEBIBYTE}
SMALLEST = 1024 * MEBIBYTE
"""Leaves space for the pod's reserve and ballast."""


def wal_space_fault(ctx: Context) -> Fault | None:
    """``max_wal_size`` counts twice: it is a soft limit, and the data kept for a rollback keeps its WAL too."""
    spec = ctx.postgresql.spec
    if spec.wal_volume is None:
        return None
    sizes: dict[str, float] = dict(DEFAULTS)
    if spec.postgresql.tuning == "auto":
        sizes["max_wal_size"] = min(sizes["max_wal_size"], int(parse(spec.wal_volume.size)) // WAL_VOLUME_SHARE)
    for name, value in (spec.postgresql.parameters or {}).items():
        if name.lower() in sizes and (size := amount(name.lower(), value)) is not None:
            sizes[name.lower()] = size
    least = max(SMALLEST, 2 * sizes["max_wal_size"] + sizes["wal_keep_size"])
    if parse(spec.wal_volume.size) >= least or math.isinf(least):
        return None
    problem = "must be at least 1Gi, and at least twice max_wal_size plus wal_keep_size"
    return Fault("spec.walVolume.size", problem, f"write {math.ceil(least / 2**30)}Gi or more", spec.wal_volume.size)
