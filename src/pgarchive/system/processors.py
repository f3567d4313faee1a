"""The processors that this container may use. ``os.cpu_count`` gives those of the whole node."""

from __future__ import annotations

import math
import os
from pathlib import Path

from pgarchive.system.memory import kernel_file, own_group


def cpu_limit(group: Path | None) -> float:
    """Return the cores that the cgroup in this directory may use, with version 1 or 2; 0 if it has no limit."""
    if group is None:
        return 0.0
    version_1 = [kernel_file(f"{group}/cpu/cpu.cfs_{part}_us") for part in ("quota", "period")]
    quota, period = kernel_file(f"{group}/cpu.max").split() or version_1
    return int(quota) / int(period) if quota.isdecimal() else 0.0


def usable_cores(group: Path | None = None) -> int:
    """Return how many processes can work at once. ``group`` defaults to this container's cgroup."""
    cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
    return min(cores, math.ceil(cpu_limit(group or own_group())) or cores)
