"""Clusters that elect their leader through a real etcd behave like those that use Kubernetes objects."""

from __future__ import annotations

import base64
import contextlib
from collections.abc import Iterator
from dataclasses import replace

import pytest

from pgherd.history.ledger import Origin
from tests.support.platform.clusters import QUICK, SYNCHRONOUS, Cluster, Writer
from tests.support.platform.platforms import ON_KUBERNETES, Platform, eventually, platform
from tests.support.safety.sampling import Sampler
from tests.support.servers.etcd_server import USER, Etcd, etcd_server

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-etcd")]

NO_SECRETS = dict.fromkeys(("etcd_ca_secret", "etcd_client_certificate_secret", "etcd_credentials_secret"), "")
NEVER = {"ttl": 3600}
"""A lock that outlasts the test, so that only its release can explain a failover."""


@pytest.fixture(scope="module")
def place() -> Iterator[Platform]:
    with platform({"kubernetes": {"enable_finalizers": True}}) as made:
        made.operator.start()
        yield made


@pytest.fixture
def etcd(place: Platform) -> Iterator[Etcd]:
    with etcd_server(place.own_address) as server:
        place.configure(etcd_host=server.host, **NO_SECRETS)
        yield server


@contextlib.contextmanager
def deleted_afterwards(cluster: Cluster) -> Iterator[Cluster]:
    try:
        yield cluster
    finally:
        delete(cluster)


def delete(cluster: Cluster) -> None:
    if cluster.api.find(cluster.path) is not None:
        cluster.api.call("DELETE", cluster.path)
    eventually(lambda: cluster.api.find(cluster.path) is None, f"{cluster.name} is deleted")


def prefix(cluster: Cluster) -> str:
    return f"/pgherd/{cluster.api.namespace}/{cluster.resource['metadata']['uid']}"


def leaders(etcd: Etcd, cluster: Cluster) -> list[str]:
    return [name for key, name in etcd.keys(prefix(cluster)).items() if key.endswith(f"/{cluster.name}/leader")]


def has_failed_over_to(cluster: Cluster, member: str) -> bool:
    causes = (cause for entry in cluster.history() for cause in entry.causes)
    return any(cause.origin is Origin.FAILOVER and cause.note.startswith(member) for cause in causes)


def create_secret(place: Platform, name: str, data: dict[str, bytes]) -> None:
    encoded = {key: base64.b64encode(value).decode() for key, value in data.items()}
    body = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": encoded}
    place.api.call("POST", f"{place.core}/secrets", body)


@pytest.mark.needs("processes")
def test_life_with_etcd_host_alone(place: Platform, etcd: Etcd) -> None:
    cluster = Cluster(place.api, "acid-etcd").create(patroni={**SYNCHRONOUS, **NEVER}, enableConnectionPooler=True)
    with deleted_afterwards(cluster):
        cluster.wait_healthy()
        dead, (heir,) = cluster.primary(), cluster.replicas()
        assert leaders(etcd, cluster) == [dead]
        for service, is_replica in (("", False), ("-pooler", False), ("-repl", True)):
            address = cluster.service_address(service)
            eventually(
                lambda at=address, answer=is_replica: cluster.ask("SELECT pg_is_in_recovery()", at) is answer,
                f"Service {cluster.name}{service} leads to its member",
            )
        with Writer(cluster) as writer, Sampler(cluster) as sampler:
            writer.progress()
            # On Kubernetes, staying_dead stops the kubelet, which must report the death.
            with contextlib.nullcontext() if ON_KUBERNETES else place.staying_dead(dead):
                place.kill_pod(dead)
                eventually(lambda: cluster.primary() == heir, "the standby alone has the primary's label")
                writer.progress()
            cluster.wait_healthy()
            assert writer.lost() == set()
        assert sampler.two_primaries() == []
        assert leaders(etcd, cluster) == [heir]
        eventually(lambda: has_failed_over_to(cluster, heir), "the history has the failover")
    assert etcd.keys() == {}
    eventually(lambda: cluster.children("configmaps") == {}, "Kubernetes has collected the history")


@pytest.mark.long
def test_the_primary_stays_while_etcd_is_down(place: Platform, etcd: Etcd) -> None:
    with deleted_afterwards(Cluster(place.api, "acid-outage").create(patroni=SYNCHRONOUS)) as cluster:
        cluster.wait_healthy()
        primary, pods = cluster.primary(), cluster.uids()
        started = cluster.ask("SELECT pg_postmaster_start_time()")
        with Writer(cluster) as writer:
            with etcd.down():
                eventually(lambda: cluster.condition("Degraded")["reason"] == "StoreUnreachable", "the status says it")
                assert etcd.host in cluster.condition("Degraded")["message"]
                expiry = cluster.ask(f"SELECT (now() + '{QUICK['ttl']} s')::text")
                eventually(lambda: cluster.ask(f"SELECT now() > '{expiry}'"), "the lock would have expired")
                writer.progress()
                assert cluster.condition("Ready")["status"] == "True"
            cluster.wait_healthy()
            assert writer.lost() == set()
        assert (cluster.primary(), cluster.uids()) == (primary, pods)
        assert cluster.ask("SELECT pg_postmaster_start_time()") == started


@pytest.mark.long
def test_tls_and_a_login_from_secrets(place: Platform) -> None:
    with etcd_server(place.own_address, tls=True, login=True) as etcd:
        names = dict(zip(NO_SECRETS, ("etcd-tls", "etcd-tls", "etcd-login"), strict=True))
        place.configure(etcd_host=f"{etcd.address}:1,{etcd.host}", **names)
        with deleted_afterwards(Cluster(place.api, "acid-tls").create(numberOfInstances=1)) as cluster:
            eventually(lambda: "etcd_ca_secret" in cluster.condition("Ready").get("message", ""), "it names the option")
            files = {"ca.crt": "ca.crt", "tls.crt": "client.crt", "tls.key": "client.key"}
            create_secret(place, "etcd-tls", {key: (etcd.folder / file).read_bytes() for key, file in files.items()})
            create_secret(place, "etcd-login", {"username": USER.encode(), "password": etcd.password.encode()})
            cluster.wait_settled(members=1)
            assert leaders(etcd, cluster) == [cluster.primary()]
            assert etcd.password not in str(cluster.children("statefulsets", "apps/v1"))


@pytest.mark.long
def test_a_wrong_address_is_reported_and_can_be_corrected(place: Platform, etcd: Etcd) -> None:
    place.configure(etcd_host=f"{etcd.address}:1")
    with deleted_afterwards(Cluster(place.api, "acid-typo").create()) as cluster:
        eventually(lambda: "is unreachable" in cluster.condition("Ready").get("message", ""), "the status says it")
        place.settings(etcd_host=etcd.host)
        cluster.wait_settled(members=2)
        assert leaders(etcd, cluster) == [cluster.primary()]


@pytest.mark.long
@pytest.mark.skipif(ON_KUBERNETES, reason="the operator of a test watches only one namespace there")
def test_clusters_of_one_name_share_no_keys(place: Platform, etcd: Etcd) -> None:
    place.api.call("POST", "/api/v1/namespaces", {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "b"}})
    first, second = (Cluster(api, "acid-twin") for api in (place.api, replace(place.api, namespace="b")))
    with deleted_afterwards(first.create(numberOfInstances=1)), deleted_afterwards(second.create(numberOfInstances=1)):
        for cluster in (first, second):
            cluster.wait_settled(members=1)
            assert leaders(etcd, cluster) == ["acid-twin-0"]
        query = "SELECT system_identifier FROM pg_control_system()"
        assert first.ask(query) != second.ask(query)
        delete(first)
        assert all(key.startswith(prefix(second)) for key in etcd.keys("/"))
        assert leaders(etcd, second) == ["acid-twin-0"]


@pytest.mark.long
def test_a_deleted_cluster_returns_on_its_volumes_and_then_without(place: Platform, etcd: Etcd) -> None:
    place.configure(kubernetes={"enable_persistent_volume_claim_deletion": False})
    with deleted_afterwards(Cluster(place.api, "acid-again").create(numberOfInstances=1)) as cluster:
        cluster.wait_settled(members=1)
        with cluster.connect() as session:
            session.execute("CREATE TABLE kept AS SELECT 42 AS answer")
        delete(cluster)
        place.configure(kubernetes={"enable_persistent_volume_claim_deletion": True})
        cluster.create().wait_settled(members=2)
        for service in ("", "-repl"):
            address = cluster.service_address(service)
            eventually(lambda at=address: cluster.ask("SELECT answer FROM kept", at) == 42, "each member has the row")
        with etcd.down():
            delete(cluster)
        assert etcd.keys(), "the keys of the deleted cluster stay"
        cluster.create(numberOfInstances=1).wait_settled(members=1)
        assert eventually(lambda: cluster.ask("SELECT to_regclass('kept') IS NULL"), "the database is new")


@pytest.mark.long
def test_a_cluster_keeps_its_store_until_it_has_one_member(place: Platform, etcd: Etcd) -> None:
    place.configure(etcd_host="")
    with deleted_afterwards(Cluster(place.api, "acid-moving").create()) as cluster:
        cluster.wait_settled(members=2)
        pods = cluster.uids()
        with Writer(cluster) as writer, Sampler(cluster) as sampler:
            place.settings(etcd_host=etcd.host)
            eventually(lambda: "stays in Kubernetes" in cluster.condition("ConfigurationValid")["message"], "it warns")
            cluster.change(users={"later": []})
            cluster.wait_settled(members=2)
            assert cluster.ask("SELECT count(*) FROM pg_roles WHERE rolname = 'later'") == 1
            assert (cluster.uids(), etcd.keys()) == (pods, {})

            cluster.change(numberOfInstances=1)
            eventually(lambda: leaders(etcd, cluster) == ["acid-moving-0"], "member 0 leads in etcd")
            cluster.wait_settled(members=1)
            writer.progress()

            place.settings(etcd_host="")
            eventually(lambda: not leaders(etcd, cluster), "member 0 has left etcd")
            cluster.change(numberOfInstances=2)
            cluster.wait_settled(members=2)
            writer.progress()
            assert writer.lost() == set()
        assert sampler.two_primaries() == []
        assert not leaders(etcd, cluster)


@pytest.mark.long
def test_the_hosts_of_another_etcd_cost_one_replica_until_they_are_reverted(place: Platform, etcd: Etcd) -> None:
    cluster = Cluster(place.api, "acid-astray")
    with etcd_server(place.own_address) as other, deleted_afterwards(cluster.create()):
        cluster.wait_settled(members=2)
        primary, (replica,) = cluster.primary(), cluster.replicas()
        with Writer(cluster) as writer, Sampler(cluster) as sampler:
            place.settings(etcd_host=other.host)
            eventually(lambda: cluster.condition("Degraded")["reason"] == "StoreUnreachable", "the replica refuses")
            assert replica in cluster.condition("Degraded")["message"]
            writer.progress()
            assert (cluster.primary(), leaders(other, cluster)) == (primary, [])
            place.settings(etcd_host=etcd.host)
            cluster.wait_settled(members=2)
            assert writer.lost() == set()
        assert sampler.two_primaries() == []


@pytest.mark.long
def test_api_version_2(place: Platform) -> None:
    with etcd_server(place.own_address, v2=True) as etcd:
        place.configure(etcd_host=etcd.host, etcd_api_version=2, **NO_SECRETS)
        with deleted_afterwards(Cluster(place.api, "acid-second").create(numberOfInstances=1)) as cluster:
            cluster.wait_settled(members=1)
            pods = cluster.uids()
            place.configure(etcd_api_version=0)
            place.wait_idle()
            assert eventually(lambda: cluster.ask("SELECT NOT pg_is_in_recovery()"), "the Service leads to the primary")
            assert (cluster.settled(), cluster.uids(), etcd.keys()) == (True, pods, {})
