"""PostgreSQL 12 and 13 through a cluster's life: pooler, failover, diagnosis, backup, restore and upgrade."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from datetime import timedelta

import pytest

from tests.support.platform.clusters import SYNCHRONOUS, Cluster, Writer
from tests.support.platform.platforms import Platform, eventually, platform
from tests.system.e2e.blocked_sessions import block
from tests.system.e2e.commands import done, pgherd
from tests.system.e2e.pooled_clients import answer

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.xdist_group("e2e-old-versions")]

MAJOR = "SELECT current_setting('server_version_num')::int / 10000"
APPLICATION = {
    "users": {"app_user": []},
    "databases": {"app": "app_user"},
    "enableConnectionPooler": True,
    "connectionPooler": {"numberOfInstances": 1},
}


@pytest.fixture
def place() -> Iterator[Platform]:
    with platform() as made:
        made.operator.start()
        yield made


@pytest.fixture
def archived() -> Iterator[Platform]:
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as made:
        made.operator.start()
        yield made


@pytest.mark.parametrize(("major", "target"), [(12, 18), (13, 17)])
def test_an_old_version_fails_over_and_is_upgraded(place: Platform, major: int, target: int) -> None:
    cluster = Cluster(place.api, f"acid-old{major}")
    cluster.create(postgresql={"version": str(major)}, patroni=SYNCHRONOUS, **APPLICATION)
    cluster.wait_settled(members=2)
    assert cluster.ask(MAJOR) == major
    assert cluster.condition("ConfigurationValid")["reason"] == "VersionPastEndOfLife"
    eventually(lambda: answer(cluster, "-pooler") == ("app_user", False), "the pooler lets in")
    is_diagnosed(place, cluster)
    eventually(cluster.synchronous, "the replica is synchronous")
    with Writer(cluster) as writer:
        writer.progress()
        lost, heir = cluster.primary(), cluster.replicas()[0]
        place.api.call("DELETE", f"{cluster.core}/pods/{lost}")
        eventually(lambda: cluster.writable(heir), "the replica takes over")
        cluster.wait_healthy()
        writer.progress()
        cluster.change(postgresql={"version": str(target)})
        mark = "last-major-upgrade-success"
        eventually(lambda: mark in cluster.resource["metadata"].get("annotations", {}), "it is upgraded")
        writer.progress()
        assert (cluster.ask(MAJOR), writer.lost()) == (target, set())
    cluster.wait_settled(members=2)
    assert cluster.condition("ConfigurationValid")["reason"] != "VersionPastEndOfLife"
    assert answer(cluster, "-pooler") == ("app_user", False)


def is_diagnosed(place: Platform, cluster: Cluster) -> None:
    with contextlib.ExitStack() as stack:
        pid = block(cluster, stack)
        eventually(lambda: "holds a lock" in pgherd(place, "slow", cluster.name).stdout, "the cause is named")
        done(place, "terminate", cluster.name, str(pid), "--yes")
        eventually(lambda: cluster.ask("SELECT items FROM stock") == 4, "the waiting updates are committed")
    done(place, "advise", cluster.name)
    assert cluster.ask("SELECT count(*) FROM postgres_log") > 0


@pytest.mark.needs("processes")
@pytest.mark.parametrize("major", [12, 13])
def test_an_old_version_is_restored(archived: Platform, major: int) -> None:
    cluster = Cluster(archived.api, f"acid-kept{major}").create(numberOfInstances=1, postgresql={"version": str(major)})
    cluster.wait_settled(members=1)
    with cluster.connect(database="foo") as session:
        session.execute("CREATE TABLE price AS SELECT 1 AS amount")
    eventually(lambda: "any point in time from" in pgherd(archived, "backups", cluster.name).stdout, "a backup exists")
    time = cluster.ask("SELECT clock_timestamp()") + timedelta(seconds=1)
    eventually(lambda: cluster.ask("SELECT clock_timestamp()") > time + timedelta(seconds=1), "some seconds later")
    with cluster.connect(database="foo") as session:
        session.execute("UPDATE price SET amount = 0")
    done(archived, "clone", cluster.name, "--at", time.isoformat())
    said = done(archived, "recover", cluster.name, "--yes", "--dbname", "foo")
    recovered = cluster.ask("SELECT datname FROM pg_database WHERE datname ~ '^foo_'")
    assert f"database {recovered} is in" in said
    assert cluster.ask("SELECT amount FROM price", database=recovered) == 1
    done(archived, "restore", cluster.name, "--in-place", "--at", time.isoformat(), "--yes")
    eventually(lambda: cluster.ask("SELECT amount FROM price", database="foo") == 1, "the earlier row is back")
