"""Volumes of AWS, adjusted through its API (``storage_resize_mode`` ``mixed`` and ``ebs``, spec lifecycle 5).

An annotation on the claim records the applied settings, so an idle pass does not call AWS. While a modification is in
progress, the operator polls every 30 seconds. AWS then optimizes the volume, sometimes for hours, and accepts no other
change until it has finished.

* ``mixed``: sets type, IOPS and throughput. The size is included, because AWS allows only four changes in 24 hours. The
  claim is resized as well (:mod:`pgherd.plan.volumes.claims`), which grows the file system.
* ``ebs``: sets only the size. The claim is unchanged, and a command in the pod grows the file system.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta

from pgherd.facts.capacities import claim_sizes
from pgherd.facts.volumes.volume_kinds import DATA, VolumeKind
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step, Wait
from pgherd.plan.volumes.growth import Size, desired_size
from pgjobs.keys import VOLUME_ADJUSTED, VOLUME_ASKED
from pgjobs.values import parse_time

LATER = "later"
"""Suffix of that annotation while AWS accepts no changes."""
RECHECK, RECHECK_LATER = timedelta(seconds=30), timedelta(minutes=10)
OPTIMIZES = "AWS is still optimizing it after its last change, or has changed it four times in 24 hours"
LEAST_IOPS, LEAST_THROUGHPUT = 3000, 125
"""Lower values in a manifest are ignored (spec api 2.5.2)."""


@dataclass(frozen=True)
class VolumeSpec:
    """Desired volume settings: ``size`` in GiB, ``throughput`` in MB/s. Empty fields are left unchanged."""

    size: int
    type: str = ""
    iops: int | None = None
    throughput: int | None = None

    def __str__(self) -> str:
        parts = [f"{self.size}Gi", self.type]
        parts += [f"{self.iops} IOPS"] if self.iops else []
        parts += [f"{self.throughput} MB/s"] if self.throughput else []
        return ", ".join(filter(None, parts))


@dataclass(frozen=True, kw_only=True)
class AdjustVolume(Step):
    """Modify the PersistentVolume ``volume`` through the AWS API, or poll a modification in progress.

    ``pod`` is the pod in which to grow the file system afterwards; empty if the CSI driver does that.
    """

    namespace: str
    claim: str
    uid: str
    volume: str
    desired: VolumeSpec
    region: str
    pod: str = ""
    mount: str = DATA.mount

    @property
    def subject(self) -> str:
        return f"PersistentVolumeClaim/{self.claim}"

    def describe(self) -> str:
        return f"adjust the volume of {self.subject} ({self.desired})"


def plan_provider_volumes(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Modify the volumes of existing members. Other claims are left alone."""
    mode = cluster.config.kubernetes.storage_resize_mode
    for kind in cluster.context.volumes:
        # The WAL volume has no settings besides its size.
        if mode == "ebs" or (mode == "mixed" and kind is DATA):
            yield from _plan_kind(cluster, kind, mode)


def _plan_kind(cluster: Cluster, kind: VolumeKind, mode: str) -> Iterator[Step | Blocked]:
    sizes = claim_sizes(cluster.observed, kind)
    size = desired_size(cluster, kind, sizes)
    for instance in cluster.observed.instances:
        name = kind.claim_name(instance.name)
        claim = cluster.observed.claims_of(instance.name).get(kind)
        if claim is None or name not in sizes or not claim.spec.volume_name:
            continue
        desired = _grown(size, sizes[name]) if mode == "ebs" else _adjusted(cluster, size, sizes[name])
        if desired is None or claim.metadata.annotations.get(VOLUME_ADJUSTED) == str(desired):
            continue
        asked, _, later = claim.metadata.annotations.get(VOLUME_ASKED, "").partition(" ")
        if (seconds := _patience(asked, cluster.now, RECHECK_LATER if later else RECHECK)) > 0:
            if later:
                yield Blocked(f"adjust the volume of PersistentVolumeClaim/{name} ({desired})", OPTIMIZES)
            yield Wait(reason=f"AWS is modifying the volume of {name}", seconds=seconds)
            continue
        yield AdjustVolume(
            reason=size.reason if mode == "ebs" else "it does not match spec.volume",
            namespace=cluster.observed.key.namespace,
            claim=name,
            uid=claim.metadata.uid,
            volume=claim.spec.volume_name,
            desired=desired,
            region=cluster.config.aws_or_gcp.aws_region,
            pod=instance.name if mode == "ebs" else "",
            mount=kind.mount,
        )


def _grown(size: Size, present: int) -> VolumeSpec | None:
    return VolumeSpec(size.gibibytes) if size.gibibytes > present else None


def _adjusted(cluster: Cluster, size: Size, present: int) -> VolumeSpec | None:
    """Return the desired settings; None if the manifest leaves them to the storage class."""
    volume = cluster.postgresql.spec.volume
    iops = volume.iops if volume.iops and volume.iops >= LEAST_IOPS else None
    throughput = volume.throughput if volume.throughput and volume.throughput >= LEAST_THROUGHPUT else None
    if not (volume.type or iops or throughput):
        return None
    return VolumeSpec(max(size.gibibytes, present), volume.type or "", iops, throughput)


def _patience(asked: str, now: datetime, pause: timedelta) -> float:
    """Seconds until AWS is asked again."""
    time = parse_time(asked)
    return (time + pause - now).total_seconds() if time else 0.0
