"""Volumes with an enforced size grow automatically before they are full."""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import Any

import pytest

from tests.support.kube.api_client import eventually
from tests.support.platform.clusters import Cluster
from tests.support.platform.disasters import archive_of, silence
from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import platform
from tests.system.e2e.commands import done, pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("full-volumes")]
NEARLY = 0.85
DECLARED, ROWS = 50, 52_000
SMALL = {"size": f"{DECLARED}Mi", "maxSize": "4Gi"}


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


def grown_cluster(machine: LocalkubePlatform, **spec: Any) -> Cluster:
    """Return a cluster with a backup, a volume of 1Gi, and eight times as much data as ``SMALL`` declares."""
    cluster = Cluster(machine.api, "acid-grown").create(numberOfInstances=1, volume={"size": "1Gi"}, **spec)
    cluster.wait_settled(members=1)
    wide = f"CREATE TABLE wide WITH (fillfactor = 10) AS SELECT repeat('x', 500) FROM generate_series(1, {ROWS})"
    with cluster.connect() as session:
        session.execute(wide)
    assert cluster.ask("SELECT pg_relation_size('wide')") >= 8 * DECLARED * 2**20
    done(machine, "backup", cluster.name, "--yes")
    return cluster


def growth_of(cluster: Cluster) -> list[str]:
    steps = (step.what for entry in cluster.history() for step in entry.steps)
    return [what.partition(" on ")[0] for what in steps if what.startswith("grow from")]


def test_a_restore_in_place_grows_the_volume_first(machine: LocalkubePlatform) -> None:
    cluster = grown_cluster(machine)
    restore = ("restore", cluster.name, "--in-place", "--at", cluster.ask("SELECT clock_timestamp()").isoformat())
    with cluster.connect() as session:
        session.execute("CREATE TABLE later ()")
    cluster.change(volume={"size": "1Gi", "maxSize": "1Gi"})
    refused = pgherd(machine, *restore, "--yes").stderr
    cluster.change(volume={"size": "1Gi", "maxSize": "4Gi"})
    assert "the volume grows first" in done(machine, *restore, "--dry-run")
    assert "set spec.volume.maxSize to at least 2Gi" in refused
    assert not growth_of(cluster)

    done(machine, *restore, "--yes")
    cluster.wait_settled(members=1)
    assert cluster.ask("SELECT count(*) FROM wide WHERE to_regclass('later') IS NULL") == ROWS
    assert growth_of(cluster) == ["grow from 1Gi to 2Gi"]


@pytest.mark.parametrize("kind", ["clone", "standby"])
def test_a_copy_grows_in_one_step(machine: LocalkubePlatform, kind: str) -> None:
    source, copy = grown_cluster(machine), Cluster(machine.api, "acid-copy")
    source.change(volume=SMALL)
    if kind == "clone":
        # A rehearsal runs on such a clone.
        done(machine, "clone", source.name, "--as", copy.name, "--writable")
    else:
        copy.create(numberOfInstances=1, volume=SMALL, standby={"standby_host": source.name})
    copy.wait_settled(members=1)
    assert copy.ask("SELECT count(*) FROM wide") == ROWS
    assert growth_of(copy) == [f"grow from {DECLARED}Mi to 1Gi"]


def test_a_cluster_that_has_grown_returns_from_its_unchanged_manifest(machine: LocalkubePlatform) -> None:
    spec = {"numberOfInstances": 1, "volume": SMALL, "backup": {"recover": True}}
    cluster = grown_cluster(machine, backup=spec["backup"])
    archive = archive_of(machine, cluster)
    done(machine, "delete", cluster.name, "--yes")
    kinds = ("pods", "persistentvolumeclaims", "services", "secrets")
    eventually(lambda: not any(map(cluster.children, kinds)), "all is gone")
    eventually(
        lambda: not machine.api.get(f"{machine.api.root('acid.zalan.do/v1')}/postgresqls")["items"], "it is gone"
    )
    silence(archive)

    cluster.create(**spec, enableBackupProof=True).wait_settled(members=1)
    assert cluster.ask("SELECT count(*) FROM wide") == ROWS
    cluster.change(numberOfInstances=2)
    cluster.wait_settled(members=2)
    assert not any(
        one["restartCount"] for pod in cluster.children("pods").values() for one in pod["status"]["containerStatuses"]
    )
    proofs = machine.api.get(f"{machine.api.root('batch/v1')}/cronjobs/{cluster.name}-backup-proof")
    volume = proofs["spec"]["jobTemplate"]["spec"]["template"]["spec"]["volumes"][0]
    assert volume["ephemeral"]["volumeClaimTemplate"]["spec"]["resources"]["requests"] == {"storage": "1Gi"}
