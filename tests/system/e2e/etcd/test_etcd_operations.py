"""Operations that replace a cluster's data, or report through its pods, on clusters whose store is etcd."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from tests.pgherd_instance.jobs.transfer.servers import PASSWORD, Shop, managed, new_shop
from tests.support.platform.clusters import SYNCHRONOUS, Cluster, Writer
from tests.support.platform.platforms import Platform, eventually, platform
from tests.support.servers.etcd_server import Etcd, etcd_server
from tests.support.servers.postgresql_server import Server
from tests.system.e2e.commands import command
from tests.system.e2e.role_secrets import secret

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.xdist_group("e2e-etcd-operations")]


@pytest.fixture(scope="module")
def place() -> Iterator[Platform]:
    archive = {"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}
    with platform({"kubernetes": {"enable_finalizers": True}, **archive}) as made:
        made.operator.start()
        yield made


@pytest.fixture(scope="module")
def etcd(place: Platform) -> Iterator[Etcd]:
    with etcd_server(place.own_address) as server:
        place.configure(etcd_host=server.host)
        yield server


@contextlib.contextmanager
def running(cluster: Cluster, members: int = 2, **spec: Any) -> Iterator[Cluster]:
    cluster.create(numberOfInstances=members, **spec)
    try:
        cluster.wait_settled(members=members)
        yield cluster
    finally:
        cluster.api.call("DELETE", cluster.path)
        eventually(lambda: cluster.api.find(cluster.path) is None, f"{cluster.name} is deleted")


def identifier(cluster: Cluster, etcd: Etcd) -> str:
    """Return the system identifier, once the server, etcd and the copy agree on it."""

    def agreed() -> str:
        running = str(cluster.ask("SELECT system_identifier FROM pg_control_system()"))
        stored = [value for key, value in etcd.keys().items() if key.endswith(f"/{cluster.name}/initialize")]
        copy = cluster.api.get(f"{cluster.core}/configmaps/{cluster.name}-config")["metadata"]["annotations"]
        return running if stored == [running] == [copy["initialize"]] else ""

    return str(eventually(agreed, "server, etcd and the copy name the same data"))


def major(cluster: Cluster) -> int:
    return int(cluster.ask("SELECT current_setting('server_version_num')::int / 10000"))


@pytest.mark.parametrize("strategy", ["in-place", "logical"])
def test_an_upgrade_and_its_rollback(place: Platform, etcd: Etcd, strategy: str) -> None:
    """Only the rollback of a logical upgrade keeps the later rows."""
    server = {"version": "17", "parameters": {"wal_level": "logical"}}
    with running(Cluster(place.api, f"acid-{strategy}"), postgresql=server, patroni=SYNCHRONOUS) as cluster:
        before = identifier(cluster, etcd)
        with Writer(cluster) as writer:
            writer.progress()
            command(place, "upgrade", cluster.name, "--to", "18", "--strategy", strategy)
            writer.progress()
            assert (major(cluster), writer.lost()) == (18, set())
        cluster.wait_settled(members=2)
        assert identifier(cluster, etcd) != before
        command(place, "upgrade", cluster.name, "--back")
        assert (identifier(cluster, etcd), major(cluster)) == (before, 17)
        assert (writer.lost() == set()) is (strategy == "logical")
        cluster.change(postgresql=server)
        cluster.wait_settled(members=2)


def test_a_restore_in_place_and_its_rollback(place: Platform, etcd: Etcd) -> None:
    with running(Cluster(place.api, "acid-restored"), patroni={"failsafe_mode": True}) as cluster:
        eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "there is a backup")
        before = identifier(cluster, etcd)
        with cluster.connect() as session:
            session.execute("CREATE TABLE kept AS SELECT generate_series(1, 100) AS id")
        target = cluster.ask("SELECT clock_timestamp()") + timedelta(seconds=1)
        eventually(lambda: cluster.ask("SELECT clock_timestamp()") > target + timedelta(seconds=1), "it is later")
        with cluster.connect() as session:
            session.execute("DELETE FROM kept")

        command(place, "restore", cluster.name, "--in-place", "--at", target.isoformat())
        assert identifier(cluster, etcd) != before
        assert cluster.ask("SELECT count(*) FROM kept") == 100
        cluster.wait_settled(members=2)
        command(place, "restore", cluster.name, "--back")
        assert (identifier(cluster, etcd), cluster.ask("SELECT count(*) FROM kept")) == (before, 0)
        cluster.wait_settled(members=2)


@pytest.mark.needs("processes")
def test_an_import(place: Platform, etcd: Etcd, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PGPASSWORD", PASSWORD)
    cluster = Cluster(place.api, "acid-imported")
    secret(cluster, "app", PASSWORD)
    spec = {"users": {"app": []}, "databases": {}, "postgresql": {"version": "18"}}
    with running(cluster, 1, **spec), managed(18, listen_addresses=place.own_address) as service:
        identifier(cluster, etcd)
        here, url = (
            Server(18, cluster.service_address(), 5432, Path()),
            f"postgresql://master@{service.host}:{service.port}",
        )
        with Shop(new_shop(service), service, here) as client:
            assert "ready to switch" in command(place, "import", cluster.name, "--from", url)
            assert "takes the writes" in command(place, "import", cluster.name, "--switch")
            client.progress()
            command(place, "import", cluster.name, "--confirm")
        client.assert_complete(here)
