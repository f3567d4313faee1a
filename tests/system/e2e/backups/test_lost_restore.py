"""The primary's volume is lost right after the switch of a restore in place, before the replica has copied it."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.platform.clusters import SYNCHRONOUS, Cluster
from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import eventually, platform
from tests.system.e2e.commands import done, pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("folders", "processes")]

ROWS = "SELECT count(*) FROM orders"


@pytest.fixture
def place() -> Iterator[LocalkubePlatform]:
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as made:
        assert isinstance(made, LocalkubePlatform)
        made.operator.start()
        yield made


def spoiled(place: LocalkubePlatform) -> tuple[Cluster, str]:
    """Return a cluster of two members with one row, and a time at which it had a hundred."""
    cluster = Cluster(place.api, "acid-shop").create(patroni=SYNCHRONOUS)
    cluster.wait_healthy()
    eventually(lambda: "any point in time from" in pgherd(place, "backups", cluster.name).stdout, "there is a backup")
    with cluster.connect() as session:
        session.execute("CREATE TABLE orders AS SELECT generate_series(1, 100) AS id")
        time = cluster.ask("SELECT clock_timestamp()").isoformat()
        session.execute("DELETE FROM orders WHERE id > 1")
    return cluster, time


@contextmanager
def switched(place: LocalkubePlatform, cluster: Cluster, time: str) -> Iterator[subprocess.Popen[str]]:
    """Yield the running command as soon as the replica has made way for the restored data."""
    version = place.volume(cluster.replicas()[0]) / "pgroot/data/PG_VERSION"
    where = ["--kubeconfig", str(place.kubeconfig), "-n", place.api.namespace]
    words = [sys.executable, "-m", "pgherd.cli", *where, "restore", cluster.name, "--at", time, "--in-place", "--yes"]
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as command:
        try:
            eventually(lambda: not version.exists(), "the replica begins its copy")
            yield command
        finally:
            command.kill()


def lose_volume(place: LocalkubePlatform, member: str) -> None:
    """Kill the member, and let it return with an empty volume."""
    claim, pod = f"{place.core}/persistentvolumeclaims/pgdata-{member}", f"{place.core}/pods/{member}"
    with place.staying_dead(member):
        place.kill_pod(member)
        place.api.call("DELETE", claim)
        place.api.call("DELETE", pod)


def base_backups(place: LocalkubePlatform) -> Path:
    (directory,) = place.home.glob("**/basebackups_005")
    return directory


def test_without_a_backup_the_printed_rollback_returns_the_previous_data(place: LocalkubePlatform) -> None:
    cluster, time = spoiled(place)
    primary, backups = cluster.primary(), base_backups(place)
    backups.chmod(0o555)
    with switched(place, cluster, time) as command:
        lose_volume(place, primary)
        assert f"the volume of {primary} was lost after the switch" in command.communicate(timeout=120)[0]
    backups.chmod(0o755)

    cure = f"pgherd restore {cluster.name} --back"
    eventually(lambda: cure in cluster.condition("Ready")["message"], "the status names the cure")
    assert "no base backup" in cluster.condition("Ready")["message"]
    assert "can be restored" in done(place, "backups", cluster.name)
    assert "timestamp" in done(place, "restore", cluster.name, "--at", time, "--dry-run")
    assert "may be the last copy" in pgherd(place, "restore", cluster.name, "--confirm", "--yes").stderr

    assert "The rollback loses all of them" in done(place, *cure.split()[1:], "--yes")
    cluster.wait_healthy()
    assert cluster.ask(ROWS) == 1


def test_with_a_backup_the_restored_data_returns_with_its_commits(place: LocalkubePlatform) -> None:
    cluster, time = spoiled(place)
    primary, (replica,) = cluster.primary(), cluster.replicas()
    with switched(place, cluster, time), place.staying_dead(replica):
        place.kill_pod(replica)

        def windows() -> int:
            return len(json.loads(done(place, "backups", cluster.name, "-o", "json"))["restorable"])

        eventually(lambda: windows() == 2, "the restored data has a backup")
        with cluster.connect() as session:
            session.execute("INSERT INTO orders VALUES (101)")
        segment = cluster.ask("SELECT pg_walfile_name(pg_switch_wal())")
        eventually(lambda: cluster.ask("SELECT last_archived_wal FROM pg_stat_archiver") >= segment, "it is archived")
        lose_volume(place, primary)

    def serves() -> bool:
        assert "--back" not in cluster.condition("Ready")["message"]
        return cluster.healthy()

    eventually(serves, "the cluster recovers by itself")
    assert cluster.ask(ROWS) == 101
