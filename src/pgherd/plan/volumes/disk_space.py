"""Derives the DiskSpace condition from the usage of the members' volumes.

A volume can be a directory on a shared disk (hostPath, NFS, local-path). The member then measures the whole disk. Such
a disk is reported as shared, only when it is nearly full, and without an estimate of when it fills up.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from pgherd.api.conditions import ConditionType, Reason
from pgherd.api.quantity import parse
from pgherd.facts.instances import Instance
from pgherd.facts.observed import Observed
from pgherd.facts.reports.data_volume import DataVolume, data_volume, volume_that_stops
from pgherd.facts.volumes.volume_kinds import DATA, KINDS, WAL, VolumeKind
from pgherd.plan.plan import DerivedCondition
from pgherd.plan.volumes.growth import FILLED, LARGER

SHARED_FILLED = 95
"""Threshold in percent for shared disks, which are usually fuller than dedicated volumes."""


def disk_space_conditions(observed: Observed) -> Sequence[DerivedCondition]:
    """Return the DiskSpace condition; none if no member reports its usage."""
    said = {instance.name: data_volume(instance.member) for instance in observed.instances}
    volumes = {name: volume for name, volume in said.items() if volume is not None}
    filling = [sentence for one in KINDS for sentence in _filling(observed, one)]
    if not volumes and not filling:
        return ()
    kind = ConditionType.DISK_SPACE
    leader = observed.leader
    if leader is not None and leader.name in volumes and volumes[leader.name].read_only:
        message = f"{leader.name} accepts no writes: {why_read_only(observed, leader)}"
        return (DerivedCondition(kind, False, Reason.READ_ONLY, "; ".join([message, *filling])),)
    if filling:
        return (DerivedCondition(kind, False, Reason.FILLING, "; ".join(filling)),)
    return (DerivedCondition(kind, True, Reason.ENOUGH),)


def _filling(observed: Observed, kind: VolumeKind) -> Iterator[str]:
    for instance in observed.instances:
        if full := volume_that_stops(instance, kind):
            shared = is_shared(observed, instance.name, full, kind)
            fix = "free space on the disk that it shares with others" if shared else f"increase {kind.field}.size"
            yield f"{instance.name} cannot start, because its {kind.noun} is full. To fix: {fix}"
        elif volume := data_volume(instance.member, kind):
            shared = is_shared(observed, instance.name, volume, kind)
            if _is_filling(volume, shared=shared):
                yield _sentence(instance.name, kind, volume, shared=shared)


def is_shared(observed: Observed, member: str, volume: DataVolume, kind: VolumeKind = DATA) -> bool:
    """True if the file system is larger than the member's claim, which indicates a shared disk."""
    claim = observed.volumes_of(kind).claim_of(member)
    if claim is None or not claim.capacity:
        return False
    return volume.size * 2**20 > LARGER * parse(claim.capacity)


def why_read_only(observed: Observed, leader: Instance) -> str:
    """Explain why the leader is read-only and how to fix it."""
    volume, wal = data_volume(leader.member), data_volume(leader.member, WAL)
    if wal is not None and wal.read_only:
        space = "free space on its disk" if is_shared(observed, leader.name, wal, WAL) else f"increase {WAL.field}.size"
        return f"its WAL volume is nearly full. To fix: {space}; or repair the archive or the slot that retains WAL"
    if volume is not None and is_shared(observed, leader.name, volume):
        full, fix = "the disk that its volume shares with others is nearly full", "free space on that disk"
    else:
        full, fix = "its volume is nearly full", "increase spec.volume.size"
    return f"{full}. To fix: {fix}; or delete data in a transaction started with BEGIN READ WRITE"


def _is_filling(volume: DataVolume, *, shared: bool) -> bool:
    return volume.used >= SHARED_FILLED if shared else bool(volume.full) or volume.used >= FILLED


def _sentence(name: str, kind: VolumeKind, volume: DataVolume, *, shared: bool) -> str:
    """Describe the usage, rounded down to 5 % so that the status does not change with every percent."""
    used = f"over {volume.used // 5 * 5} %"
    if shared:
        return f"the disk that the {kind.noun} of {name} shares with others is {used} full"
    when = f", and at this rate it will be full at about {volume.full}" if volume.full else ""
    return f"{name} has used {used} of its {kind.noun}{when}"
