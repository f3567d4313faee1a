"""When AWS is asked to change a volume, and the claim's annotations meanwhile."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

import pytest

from pgherd.act.ebs import EbsVolume, NotYet
from pgherd.act.volumes import adjust
from pgherd.kube.client import Kube
from pgherd.kube.resources import CLAIMS, PERSISTENT_VOLUMES
from pgherd.plan.volumes.provider import AdjustVolume, VolumeSpec
from pgjobs.keys import VOLUME_ADJUSTED, VOLUME_ASKED
from tests.pgherd.kube.conftest import new_namespace

SMALL = EbsVolume(size=5, type="gp3", iops=3000, throughput=125, is_changing=False)
FASTER = VolumeSpec(5, iops=4000)


@dataclass
class Aws:
    """Emulates EC2's ModifyVolume: one change at a time, and four in 24 hours."""

    volume: EbsVolume
    allowed: int = 4
    asked: list[dict[str, int | str]] = field(default_factory=list)

    def describe(self, volume: str) -> EbsVolume:
        return self.volume

    def modify(self, volume: str, changes: Mapping[str, int | str]) -> None:
        self.asked.append(dict(changes))
        if self.volume.is_changing or self.volume.is_optimizing or len(self.asked) > self.allowed:
            raise NotYet("IncorrectModificationState")
        self.volume = replace(self.volume, iops=int(changes["Iops"]), is_optimizing=True)


@pytest.mark.parametrize(
    ("aws", "asked", "mark"),
    [
        (Aws(SMALL), 1, ""),
        (Aws(replace(SMALL, is_optimizing=True)), 0, "later"),
        (Aws(replace(SMALL, iops=4000, is_optimizing=True)), 0, ""),
        (Aws(SMALL, allowed=0), 1, "later"),
    ],
    ids=["at rest", "optimizes the last change", "as wanted already", "too many changes"],
)
async def test_a_volume_takes_one_change_at_a_time(local_kube: Kube, aws: Aws, asked: int, mark: str) -> None:
    kube, namespace = local_kube, await new_namespace(local_kube)
    source: dict[str, Any] = {"csi": {"driver": "ebs.csi.aws.com", "volumeHandle": "vol-0a"}}
    volume = {"capacity": {"storage": "5Gi"}, "accessModes": ["ReadWriteOnce"], **source}
    await kube.create(
        PERSISTENT_VOLUMES,
        {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": f"pv-{namespace}"}, "spec": volume},
    )
    resources = {"requests": {"storage": "5Gi"}}
    claim = {"accessModes": ["ReadWriteOnce"], "resources": resources, "volumeName": f"pv-{namespace}"}
    metadata = {"name": "pgdata-a-0", "namespace": namespace}
    made = await kube.create(
        CLAIMS, {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": claim}
    )
    step = AdjustVolume(
        reason="a test",
        namespace=namespace,
        claim="pgdata-a-0",
        uid=made.metadata.uid,
        volume=f"pv-{namespace}",
        desired=FASTER,
        region="",
    )
    await adjust(kube, step, aws)
    assert len(aws.asked) == asked
    annotations = (await kube.get(CLAIMS.at(namespace, "pgdata-a-0"))).metadata.annotations
    assert annotations.get(VOLUME_ASKED, "").partition(" ")[2] == mark
    assert (annotations.get(VOLUME_ADJUSTED) == str(FASTER)) == (not mark)
