"""Computes the size of volumes, which grow automatically up to their ``maxSize``.

Invariant: all volumes of a kind have the same size, because they hold the same data. When one is nearly full, all
claims grow by a quarter. Claims created later grow to the same size. If a member is about to copy more data than
fits, they grow to the size of that data in one step.

A member's usage counts only if its file system is as large as its claim. Otherwise the last resize is still in
progress, or the volume is a directory on a shared disk that a claim cannot enlarge.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass

from pgherd.api.quantity import parse
from pgherd.facts.instances import Instance
from pgherd.facts.reports.data_volume import data_volume, volume_that_stops
from pgherd.facts.volumes.volume_kinds import DATA, VolumeKind
from pgherd.plan.cluster import Cluster

GIBIBYTE = 2**30
FILLED = 80
"""Threshold in percent. It allows for resizes that take minutes, or that are limited to a few per day."""
AFTER_COPY = 70
"""Usage in percent for which a volume is sized before a copy. The rest is for WAL and for the data that it adds."""
LARGER = 1.1
"""A file system that exceeds its claim by this factor is a shared disk."""
FACTOR = 4
"""A volume grows by its size divided by this number."""


@dataclass(frozen=True)
class Size:
    """A volume size in GiB and as a Kubernetes quantity, with the reason for it."""

    gibibytes: int
    text: str
    reason: str


def desired_size(cluster: Cluster, kind: VolumeKind, sizes: Mapping[str, int]) -> Size:
    """Return the size that all claims should request. ``sizes`` has their current GiB by name."""
    volume = cluster.context.volumes[kind]
    declared = Size(parse(volume.size) // GIBIBYTE, volume.size, f"{kind.field}.size is {volume.size}")
    if volume.max_size is None or not sizes:
        return declared
    limit, largest = parse(volume.max_size) // GIBIBYTE, max(sizes.values())
    for instance in cluster.observed.instances:
        size = sizes.get(kind.claim_name(instance.name), 0)
        needed = space_needed(instance, size) if kind is DATA else 0
        if largest < limit and 100 * needed > FILLED * max(largest, float(parse(volume.size)) / GIBIBYTE):
            grown = max(declared.gibibytes, min(limit, math.ceil(100 * needed / AFTER_COPY)))
            reason = f"{instance.name} copies {needed:.1f} GiB; {kind.field}.maxSize allows {volume.max_size}"
            return Size(grown, f"{grown}Gi", reason)
        if size == largest < limit and (used := _percent_used(instance, kind, size)) >= FILLED:
            grown = min(limit, size + max(1, -(-size // FACTOR)))
            reason = f"{instance.name} has used {used} % of its {kind.noun}"
            return Size(grown, f"{grown}Gi", f"{reason}; {kind.field}.maxSize allows {volume.max_size}")
    kept = min(limit, largest)
    if kept <= declared.gibibytes:
        return declared
    return Size(kept, f"{kept}Gi", f"the {kind.noun}s of the other members have grown to this size")


def growth_limit(cluster: Cluster) -> int:
    """Return the bytes up to which the data volumes grow by themselves, or 0."""
    limit = cluster.postgresql.spec.volume.max_size
    is_resized = cluster.config.kubernetes.storage_resize_mode != "off"
    return parse(limit) // GIBIBYTE * GIBIBYTE if limit and is_resized else 0


def space_needed(instance: Instance, size: int) -> float:
    """Return the GiB that a member's copy needs of its claim of ``size`` GiB; 0 on a shared disk."""
    volume = data_volume(instance.member)
    if instance.member is None or volume is None or volume.size / 1024 > LARGER * max(size, 1):
        return 0
    return instance.member.space_needed / 1024


def _percent_used(instance: Instance, kind: VolumeKind, size: int) -> int:
    """Return the usage in percent; 0 unless the file system matches ``size`` GiB, allowing for its overhead."""
    volume = volume_that_stops(instance, kind) or data_volume(instance.member, kind)
    if volume is None or not 0.85 * size <= volume.size / 1024 <= LARGER * size:
        return 0
    return volume.used
