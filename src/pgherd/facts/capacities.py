"""The limits and volume sizes that the members have now. During a resize, they differ from the manifest."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from pgherd.api.manifest.checks import DATABASE_CONTAINER
from pgherd.api.quantity import parse
from pgherd.facts.instances import Instance
from pgherd.facts.observed import Observed
from pgherd.facts.reports.wal_volume import wal_report
from pgherd.facts.volumes.member_volumes import MemberVolumes
from pgherd.facts.volumes.volume_kinds import WAL, VolumeKind
from pgjobs.keys import VOLUME_ADJUSTED
from pgjobs.wal_volume import Stage


@dataclass(frozen=True)
class Capacities:
    """``limits`` are those of the database containers. Volumes are the sizes of the members' claims, in bytes.

    ``has_wal_with_data``: a member keeps its WAL on the data volume.
    """

    limits: tuple[Mapping[str, str], ...] = ()
    volumes: tuple[int, ...] = ()
    wal_volumes: tuple[int, ...] = ()
    has_wal_with_data: bool = False


def capacities(observed: Observed, members: int) -> Capacities:
    """Claims that remain from a larger number of ``members`` do not count."""
    specified = [(one.name, one.resources) for pod in observed.pods for one in pod.spec.containers]
    applied = [(one.name, one.resources) for pod in observed.pods for one in pod.status.container_statuses]
    limits = (found.limits for name, found in (*specified, *applied) if name == DATABASE_CONTAINER and found)
    count = max(members, len(observed.instances))
    return Capacities(
        limits=tuple({name: str(amount) for name, amount in one.items()} for one in limits),
        volumes=_sizes(observed.volumes, count),
        wal_volumes=_sizes(observed.volumes_of(WAL), count),
        has_wal_with_data=any(_has_wal_with_data(observed, one) for one in observed.instances),
    )


def _sizes(volumes: MemberVolumes, count: int) -> tuple[int, ...]:
    """A capacity beyond the request may be that of a shared disk."""
    claims = (claim for ordinal, claim in volumes.retained.items() if ordinal < count and claim.spec.storage)
    return tuple(int(min(parse(claim.capacity), parse(claim.spec.storage))) for claim in claims)


def _has_wal_with_data(observed: Observed, instance: Instance) -> bool:
    report = wal_report(instance.member)
    return observed.wal_stage_of(instance.name) is not Stage.USE or bool(report and report.problem)


def claim_sizes(observed: Observed, kind: VolumeKind) -> Mapping[str, int]:
    """Return the size of each claim in whole GiB, as the Zalando operator compares them (spec objects 12)."""
    return {
        name: max(parse(claim.spec.storage) // 2**30, _adjusted(claim.metadata.annotations.get(VOLUME_ADJUSTED, "")))
        for name, claim in observed.volumes_of(kind).claims.items()
        if claim.spec.storage
    }


def _adjusted(text: str) -> int:
    size = text.partition(",")[0].removesuffix("Gi")
    return int(size) if size.isdigit() else 0
