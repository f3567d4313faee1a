"""Volumes with an enforced size grow automatically before they are full."""

from __future__ import annotations

import os
from collections.abc import Iterator

import pytest

from tests.support.kube.api_client import eventually
from tests.support.platform.clusters import Cluster
from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import platform

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("full-volumes")]
NEARLY = 0.85


@pytest.fixture
def machine() -> Iterator[LocalkubePlatform]:
    with platform({"kubernetes": {"enable_finalizers": True}}, limited=True) as made:
        assert isinstance(made, LocalkubePlatform)
        made.operator.start()
        yield made


def test_all_volumes_grow_when_one_fills(machine: LocalkubePlatform) -> None:
    cluster = Cluster(machine.api, "acid-growing").create(volume={"size": "1Gi", "maxSize": "2Gi"})
    cluster.wait_settled(members=2)
    replica = cluster.replicas()[0]
    volume = os.statvfs(machine.volume(replica))
    with (machine.volume(replica) / "filled-by-a-test").open("wb") as file:
        used = (volume.f_blocks - volume.f_bfree) * volume.f_frsize
        os.posix_fallocate(file.fileno(), 0, int(NEARLY * volume.f_blocks * volume.f_frsize) - used)

    def sizes() -> set[str]:
        claims = machine.api.get(f"{cluster.core}/persistentvolumeclaims")["items"]
        return {claim["spec"]["resources"]["requests"]["storage"] for claim in claims}

    eventually(lambda: sizes() == {"2Gi"}, "both claims have grown")
    eventually(lambda: cluster.condition("DiskSpace").get("status") == "True", "there is room again")
    cluster.wait_settled(members=2)
    grown = [step.what for entry in cluster.history() for step in entry.steps if step.what.startswith("grow from")]
    assert len(grown) == 2, "the history says why"
