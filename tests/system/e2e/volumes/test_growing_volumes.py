"""Volumes with an enforced size grow automatically before they are full."""

from __future__ import annotations

import os
from collections.abc import Iterator

import pytest

from tests.support.kube.api_client import eventually
from tests.support.platform.clusters import Cluster
from tests.support.platform.disasters import archive_of, silence
from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import platform
from tests.system.e2e.commands import done

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("full-volumes")]
NEARLY = 0.85


@pytest.fixture
def machine() -> Iterator[LocalkubePlatform]:
    options = {"kubernetes": {"enable_finalizers": True}, "aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}
    with platform(options, limited=True) as made:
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


def test_a_cluster_that_has_grown_returns_from_its_unchanged_manifest(machine: LocalkubePlatform) -> None:
    spec = {"numberOfInstances": 1, "volume": {"size": "200Mi", "maxSize": "4Gi"}, "backup": {"recover": True}}
    cluster = Cluster(machine.api, "acid-grown").create(**{**spec, "volume": {"size": "1Gi"}})
    cluster.wait_settled(members=1)
    wide = "CREATE TABLE wide WITH (fillfactor = 10) AS SELECT repeat('x', 500) FROM generate_series(1, 30000)"
    with cluster.connect() as session:
        session.execute(wide)
    done(machine, "backup", cluster.name, "--yes")
    archive = archive_of(machine, cluster)
    done(machine, "delete", cluster.name, "--yes")
    kinds = ("pods", "persistentvolumeclaims", "services", "secrets")
    eventually(lambda: not any(map(cluster.children, kinds)), "all is gone")
    eventually(
        lambda: not machine.api.get(f"{machine.api.root('acid.zalan.do/v1')}/postgresqls")["items"], "it is gone"
    )
    silence(archive)

    cluster.create(**spec, enableBackupProof=True).wait_settled(members=1)
    assert cluster.ask("SELECT count(*) FROM wide") == 30000
    cluster.change(numberOfInstances=2)
    cluster.wait_settled(members=2)
    assert not any(
        one["restartCount"] for pod in cluster.children("pods").values() for one in pod["status"]["containerStatuses"]
    )
    proofs = machine.api.get(f"{machine.api.root('batch/v1')}/cronjobs/{cluster.name}-backup-proof")
    volume = proofs["spec"]["jobTemplate"]["spec"]["template"]["spec"]["volumes"][0]
    assert volume["ephemeral"]["volumeClaimTemplate"]["spec"]["resources"]["requests"] == {"storage": "1Gi"}
