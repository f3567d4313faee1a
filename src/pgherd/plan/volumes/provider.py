"""Volumes of AWS, adjusted through its API (``storage_resize_mode`` ``mixed`` and ``ebs``, spec lifecycle 5).

Nobody asks AWS while nothing is to be done: what a volume was brought to stands in an annotation of its claim. AWS
works on a volume for a while; until it is done the operator looks again each half minute. Then AWS optimizes the
volume, for hours in some cases, and takes no other change until that is complete.

* ``mixed``: type, IOPS and throughput of the manifest. The size goes with them, because AWS changes a volume four times
  in 24 hours; the claim grows besides (:mod:`pgherd.plan.volumes.claims`), and with it the file system.
* ``ebs``: the size alone. The claim stays as it is, and the file system grows by a command in the pod.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta

from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step, Wait
from pgherd.plan.volumes.growth import ADJUSTED, Size, claim_sizes, wanted_size

ASKED = "pgherd.io/volume-asked"
"""Annotation of a claim while AWS works on its volume: since when somebody has known that."""
LATER = "later"
"""Follows the time in that annotation while AWS takes no change."""
LOOK_AGAIN, LOOK_LATER = timedelta(seconds=30), timedelta(minutes=10)
OPTIMIZES = "AWS still optimizes it after its last change, or has changed it four times in 24 hours"
LEAST_IOPS, LEAST_THROUGHPUT = 3000, 125
"""Smaller numbers of a manifest do not count (spec api 2.5.2)."""


@dataclass(frozen=True)
class Wish:
    """What a volume shall have: ``size`` in GiB, ``throughput`` in MB/s. What is None or empty stays as it is."""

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
    """Bring ``volume``, the PersistentVolume of a claim, to ``wish``, or look how far AWS is.

    ``pod``: where the file system has to be grown afterwards, by name; empty where the claim's driver does it.
    """

    namespace: str
    claim: str
    uid: str
    volume: str
    wish: Wish
    region: str
    pod: str = ""

    @property
    def subject(self) -> str:
        return f"PersistentVolumeClaim/{self.claim}"

    def describe(self) -> str:
        return f"adjust the volume of {self.subject} ({self.wish})"


def plan_provider_volumes(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Of the members that there are; other claims are left alone."""
    mode = cluster.config.kubernetes.storage_resize_mode
    if mode not in ("ebs", "mixed"):
        return
    sizes = claim_sizes(cluster)
    size = wanted_size(cluster, sizes)
    for instance in cluster.observed.instances:
        name = f"pgdata-{instance.name}"
        claim = cluster.observed.claims.get(name)
        if claim is None or name not in sizes or not claim.spec.volume_name:
            continue
        wish = _grown(size, sizes[name]) if mode == "ebs" else _adjusted(cluster, size, sizes[name])
        if wish is None or claim.metadata.annotations.get(ADJUSTED) == str(wish):
            continue
        asked, _, later = claim.metadata.annotations.get(ASKED, "").partition(" ")
        if (seconds := _patience(asked, cluster.now, LOOK_LATER if later else LOOK_AGAIN)) > 0:
            if later:
                yield Blocked(f"adjust the volume of PersistentVolumeClaim/{name} ({wish})", OPTIMIZES)
            yield Wait(reason=f"AWS works on the volume of {name}", seconds=seconds)
            continue
        yield AdjustVolume(
            reason=size.reason if mode == "ebs" else "spec.volume says so",
            namespace=cluster.observed.key.namespace,
            claim=name,
            uid=claim.metadata.uid,
            volume=claim.spec.volume_name,
            wish=wish,
            region=cluster.config.aws_or_gcp.aws_region,
            pod=instance.name if mode == "ebs" else "",
        )


def _grown(size: Size, present: int) -> Wish | None:
    return Wish(size.gibibytes) if size.gibibytes > present else None


def _adjusted(cluster: Cluster, size: Size, present: int) -> Wish | None:
    """None where the manifest leaves the kind of volume to its storage class."""
    volume = cluster.postgresql.spec.volume
    iops = volume.iops if volume.iops and volume.iops >= LEAST_IOPS else None
    throughput = volume.throughput if volume.throughput and volume.throughput >= LEAST_THROUGHPUT else None
    if not (volume.type or iops or throughput):
        return None
    return Wish(max(size.gibibytes, present), volume.type or "", iops, throughput)


def _patience(asked: str, now: datetime, pause: timedelta) -> float:
    """Seconds until AWS is asked again."""
    try:
        return (datetime.fromisoformat(asked) + pause - now).total_seconds()
    except (ValueError, TypeError):
        return 0.0
