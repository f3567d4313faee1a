"""Computes the size of volumes, which grow automatically up to their ``maxSize``.

Invariant: all volumes of a kind have the same size, because they hold the same data. When one is nearly full, all
claims grow by a quarter. Claims created later grow to the same size.

A member's usage counts only if its file system is as large as its claim. Otherwise the last resize is still in
progress, or the volume is a directory on a shared disk that a claim cannot enlarge.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from pgherd.api.quantity import parse
from pgherd.facts.data_volume import data_volume
from pgherd.facts.instances import Instance
from pgherd.facts.volume_kinds import VolumeKind
from pgherd.plan.cluster import Cluster
from pgjobs.keys import VOLUME_ADJUSTED

GIBIBYTE = 2**30
FILLED = 80
"""Threshold in percent. It allows for resizes that take minutes, or that are limited to a few per day."""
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
        if size == largest < limit and (used := _used(instance, kind, size)) >= FILLED:
            grown = min(limit, size + max(1, -(-size // FACTOR)))
            reason = f"{instance.name} has used {used} % of its {kind.noun}"
            return Size(grown, f"{grown}Gi", f"{reason}; {kind.field}.maxSize allows {volume.max_size}")
    kept = min(limit, largest)
    if kept <= declared.gibibytes:
        return declared
    return Size(kept, f"{kept}Gi", f"the {kind.noun}s of the other members have grown to this size")


def _used(instance: Instance, kind: VolumeKind, size: int) -> int:
    """Return the usage in percent; 0 unless the file system matches ``size`` GiB, allowing for its overhead."""
    volume = data_volume(instance.member, kind)
    if volume is None or not 0.85 * size <= volume.size / 1024 <= LARGER * size:
        return 0
    return volume.used


def claim_sizes(cluster: Cluster, kind: VolumeKind) -> Mapping[str, int]:
    """Return the size of each claim in whole GiB, as the Zalando operator compares them (spec objects 12)."""
    return {
        name: max(parse(claim.spec.storage) // GIBIBYTE, _adjusted(claim.metadata.annotations.get(VOLUME_ADJUSTED, "")))
        for name, claim in cluster.observed.volumes_of(kind).claims.items()
        if claim.spec.storage
    }


def _adjusted(text: str) -> int:
    size = text.partition(",")[0].removesuffix("Gi")
    return int(size) if size.isdigit() else 0
