"""Data volumes that grow by themselves, up to ``spec.volume.maxSize``.

Invariant: all members have volumes of one size, because a replica holds what its primary holds. So when one member has
used most of its volume, the claims of all grow, by a quarter; and a claim that is made later grows to that size, too.

A claim grows only on the word of a member whose file system is as large as its claim. Where both differ, the last
growth has not arrived yet, or the volume is a folder of a shared disk, which no claim makes larger.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from pgherd.api.quantity import parse
from pgherd.facts.data_volume import data_volume
from pgherd.facts.instances import Instance
from pgherd.plan.cluster import Cluster

GIBIBYTE = 2**30
FILLED = 80
"""Percent. Early enough for a growth that takes minutes, and for clouds that grow a volume a few times a day."""
LARGER = 1.1
"""A file system that exceeds its claim by this factor is a disk on which the volume is a folder."""
FACTOR = 4
"""A volume grows by one of so many parts."""


@dataclass(frozen=True)
class Size:
    """In GiB, as a claim asks for it, and why."""

    gibibytes: int
    text: str
    reason: str


def wanted_size(cluster: Cluster, sizes: Mapping[str, int]) -> Size:
    """What each claim asks for. ``sizes``: those of the members' claims, in GiB by name."""
    volume = cluster.postgresql.spec.volume
    declared = Size(parse(volume.size) // GIBIBYTE, volume.size, f"spec.volume.size is {volume.size}")
    if volume.max_size is None or not sizes:
        return declared
    limit, largest = parse(volume.max_size) // GIBIBYTE, max(sizes.values())
    for instance in cluster.observed.instances:
        size = sizes.get(f"pgdata-{instance.name}", 0)
        if size == largest < limit and (used := _used(instance, size)) >= FILLED:
            grown = min(limit, size + max(1, -(-size // FACTOR)))
            reason = f"{instance.name} has used {used} % of its volume; spec.volume.maxSize allows {volume.max_size}"
            return Size(grown, f"{grown}Gi", reason)
    kept = min(limit, largest)
    if kept <= declared.gibibytes:
        return declared
    return Size(kept, f"{kept}Gi", "the volumes of all members have one size, and grew to it")


def _used(instance: Instance, size: int) -> int:
    """Percent of the volume, if its file system is as large as the claim of ``size`` GiB, but for its own tables."""
    volume = data_volume(instance.member)
    if volume is None or not 0.85 * size <= volume.size / 1024 <= LARGER * size:
        return 0
    return volume.used


ADJUSTED = "pgherd.io/volume"
"""Annotation of a claim: what its volume was brought to through the provider's API, its size first."""


def claim_sizes(cluster: Cluster) -> Mapping[str, int]:
    """Claims of the cluster's data by name, in whole GiB, as the reference compares them (spec objects 12)."""
    prefix = f"pgdata-{cluster.observed.key.name}-"
    return {
        name: max(parse(claim.spec.storage) // GIBIBYTE, _adjusted(claim.metadata.annotations.get(ADJUSTED, "")))
        for name, claim in sorted(cluster.observed.claims.items())
        if name.startswith(prefix) and claim.spec.storage
    }


def _adjusted(text: str) -> int:
    size = text.partition(",")[0].removesuffix("Gi")
    return int(size) if size.isdigit() else 0
