"""AWS volumes follow the manifest. The test uses a real operator and cluster with an emulated EC2."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.kube.api_client import eventually
from tests.support.platform.clusters import Cluster
from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import platform
from tests.support.stores.aws import REGION, Ec2, ec2

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.needs("faults"),
    pytest.mark.xdist_group("e2e-aws-volumes"),
]


@pytest.fixture
def cloud(tmp_path: Path) -> Iterator[Ec2]:
    with ec2(tmp_path) as made:
        yield made


@pytest.fixture
def machine(cloud: Ec2) -> Iterator[LocalkubePlatform]:
    configuration = {"kubernetes": {"storage_resize_mode": "mixed"}, "aws_or_gcp": {"aws_region": REGION}}
    with platform(configuration) as made:
        assert isinstance(made, LocalkubePlatform)
        made.operator.environment = {**made.operator.environment, **cloud.environment}
        made.operator.start()
        yield made


def test_type_and_speed_of_a_volume_follow_the_manifest(machine: LocalkubePlatform, cloud: Ec2) -> None:
    cluster = Cluster(machine.api, "acid-cloudy").create(numberOfInstances=1)
    cluster.wait_settled(members=1)
    volume = cloud.create(1)
    claim = f"{cluster.core}/persistentvolumeclaims/pgdata-{cluster.name}-0"
    # The volume as the CSI driver's storage class creates it.
    source = {"driver": "ebs.csi.aws.com", "volumeHandle": volume}
    name = machine.api.get(claim)["spec"]["volumeName"]
    body = {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": name},
        "spec": {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "csi": source},
    }
    machine.api.call("POST", "/api/v1/persistentvolumes", body)

    cluster.change(volume={"size": "2Gi", "type": "gp3", "iops": 4000, "throughput": 250})
    desired = {"Size": 2, "VolumeType": "gp3", "Iops": 4000, "Throughput": 250}
    eventually(lambda: cloud.volume(volume) == desired, "the volume is as wanted")
    cluster.wait_settled(members=1)
    assert machine.api.get(claim)["metadata"]["annotations"]["pgherd.io/volume"] == "2Gi, gp3, 4000 IOPS, 250 MB/s"

    # If AWS does not have the volume, the cluster reports this and everything else continues.
    cloud.client.delete_volume(VolumeId=volume)
    cluster.change(volume={"iops": 5000}, users={"later": []})
    eventually(lambda: volume in cluster.condition("Degraded").get("message", ""), "the missing volume is named")
    eventually(lambda: cluster.ask("SELECT count(*) FROM pg_roles WHERE rolname = 'later'") == 1, "the role is made")
