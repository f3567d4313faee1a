"""Members that elect their leader through etcd, and what they copy to Kubernetes."""

from __future__ import annotations

import base64
import json
import signal
import subprocess
from collections.abc import Iterator
from contextlib import AbstractContextManager

import pytest
import urllib3

from tests.pgherd_instance.etcd_pods import annotations, on_etcd, pair
from tests.pgherd_instance.members import role_label
from tests.pgherd_instance.pods import Pod, Pods, wait
from tests.support.servers.etcd_server import Etcd, etcd_server

pytestmark = pytest.mark.cluster

PROBLEM, VERSION = "pgherd.io/store-error", "pgherd.io/lock-version"
KEPT = "continue to run as a leader because failsafe mode"
SHORT = {"ttl": 10, "retry_timeout": 3}
TIGHTEST = {"ttl": 20, "loop_wait": 10, "retry_timeout": 5}
"""The lock leaves no time for a third request that times out."""


@pytest.fixture
def etcd() -> Iterator[Etcd]:
    with etcd_server(v2=True) as server:
        yield server


def has_label(pods: Pods, pod: Pod, role: str) -> None:
    wait(f"{pod.name} has the label {role}", lambda: role_label(pods, pod) == role, pod)


def release(pod: Pod, leader: Pod, version: str) -> int:
    return pod.steer("POST", "/release", {"leader": leader.name, "version": version}, password=pod.api_password)


def copied_lock(pods: Pods, holder: Pod) -> dict[str, str]:
    path = f"configmaps/{holder.variables['SCOPE']}-leader"
    wait(f"the lock names {holder.name}", lambda: annotations(pods, path).get("leader") == holder.name, holder)
    return annotations(pods, path)


def lock_key(holder: Pod) -> str:
    return f"/pgherd/default/uid/{holder.variables['SCOPE']}/leader"


def lock_version(etcd: Etcd, holder: Pod) -> str:
    """Ask etcd itself. With API version 2, each renewal changes the answer."""
    key = lock_key(holder)
    if "ETCD_HOSTS" in holder.variables:
        return str(urllib3.request("GET", f"{etcd.url}/v2/keys{key}").json()["node"]["modifiedIndex"])
    return str(etcd.call("kv/range", key=base64.b64encode(key.encode()).decode())["kvs"][0]["mod_revision"])


def test_the_life_of_a_cluster_with_tls_and_a_login(pods: Pods) -> None:
    """The lock lasts longer than the test waits, so only a release can move it."""
    with etcd_server(tls=True, login=True) as etcd:
        primary, replica = pair(pods, etcd, "life", ttl=900, synchronous_mode=True)
        has_label(pods, primary, "master")
        has_label(pods, replica, "replica")
        sync = {"leader": primary.name, "sync_standby": replica.name}.items()
        wait("sync is copied", lambda: sync <= annotations(pods, "configmaps/life-sync").items(), primary)
        keys, config = etcd.keys(), annotations(pods, "configmaps/life-config")
        assert config["pgherd.io/copy-of"] == "/pgherd/default/uid/life/"
        assert [config[key] for key in ("initialize", "config")] == [
            keys[f"/pgherd/default/uid/life/{key}"] for key in ("initialize", "config")
        ]
        assert json.loads(annotations(pods, f"pods/{replica.name}")["status"])["role"] == "replica"
        assert etcd.password not in primary.run(primary.sandbox.python, "-m", "pgherd_instance", "configure")

        primary.sql("CREATE TABLE written ()")
        version = copied_lock(pods, primary)[VERSION]
        assert replica.steer("POST", "/release", {"leader": primary.name, "version": version}) == 401
        assert (release(replica, primary, "1"), release(primary, primary, version)) == (409, 409)
        primary.end()
        assert release(replica, primary, version) == 200
        wait("the replica takes over", replica.is_primary, replica)
        has_label(pods, replica, "master")
        assert copied_lock(pods, replica)[VERSION] != version
        assert replica.sql("SELECT to_regclass('written')") == "written"
        wait(
            "history is copied", lambda: replica.name in annotations(pods, "configmaps/life-config").get("history", "")
        )

        assert replica.steer("POST", "/forget", {}, password=replica.api_password) == 200
        replica.signal(signal.SIGTERM)
        replica.ended()
        assert (etcd.keys(), role_label(pods, replica)) == ({}, "None")
        assert "initialize" not in annotations(pods, "configmaps/life-config")
        assert etcd.password not in primary.log() + replica.log()


@pytest.mark.long
@pytest.mark.parametrize("family", ["ETCD3", "ETCD"])
def test_only_the_lock_of_a_dead_process_is_released(pods: Pods, etcd: Etcd, family: str) -> None:
    primary, replica = pair(pods, etcd, f"again{family.lower()}", family=family, ttl=900)
    before = copied_lock(pods, primary)
    primary.end()
    primary.start()
    wait("it leads again", primary.is_primary, primary)
    assert release(replica, primary, before[VERSION]) == 409
    wait("the copy is newer", lambda: copied_lock(pods, primary)["renewTime"] > before["renewTime"], primary)

    wait("the replica streams", replica.is_streaming, replica)
    wait("the copy is current", lambda: copied_lock(pods, primary)[VERSION] == lock_version(etcd, primary), primary)
    primary.end()
    assert release(replica, primary, lock_version(etcd, primary)) == 200
    wait("the replica takes over", replica.is_primary, replica)


def config(pods: Pods, pod: Pod) -> str:
    return annotations(pods, f"configmaps/{pod.variables['SCOPE']}-config").get("config", "")


def survives(pods: Pods, outage: AbstractContextManager[None], primary: Pod, replica: Pod) -> None:
    """The outage lasts for five cycles in failsafe mode, which is longer than the lock."""
    before = primary.log().count(KEPT)
    with outage:
        wait("failsafe mode keeps the primary", lambda: primary.log().count(KEPT) >= before + 5, primary, replica)
        primary.sql("CHECKPOINT", "SELECT txid_current()")
        assert (role_label(pods, primary), role_label(pods, replica)) == ("master", "replica")
        assert "etcd" in annotations(pods, f"pods/{primary.name}")[PROBLEM]
    wait("the report is withdrawn", lambda: PROBLEM not in annotations(pods, f"pods/{primary.name}"), primary)


@pytest.mark.long
@pytest.mark.parametrize(("family", "times"), [("ETCD3", TIGHTEST), ("ETCD", SHORT)])
def test_failsafe_mode_keeps_the_primary(pods: Pods, etcd: Etcd, family: str, times: dict[str, int]) -> None:
    primary, replica = pair(pods, etcd, f"safe{family.lower()}", family=family, failsafe_mode=True, **times)
    wait("both are in the list", lambda: replica.name in primary.patroni("failsafe"), primary)
    has_label(pods, replica, "replica")
    started = primary.sql("SELECT pg_postmaster_start_time()")
    survives(pods, etcd.frozen(), primary, replica)
    survives(pods, etcd.down(), primary, replica)
    assert (primary.sql("SELECT pg_postmaster_start_time()"), replica.is_promoted()) == (started, False)


@pytest.mark.long
def test_a_lock_that_the_primary_takes_again_renews_its_watchdog(pods: Pods, etcd: Etcd) -> None:
    """The lock has expired in an outage, and the next outage begins before the new lock's first renewal."""
    primary, replica = pair(pods, etcd, "relapse", failsafe_mode=True, **TIGHTEST)
    wait("both are in the list", lambda: replica.name in primary.patroni("failsafe"), primary)
    has_label(pods, replica, "replica")
    with etcd.frozen():
        wait("failsafe mode keeps the primary", lambda: KEPT in primary.log(), primary)
    etcd.call("kv/deleterange", key=base64.b64encode(lock_key(primary).encode()).decode())
    wait("it takes the lock again", lambda: "acquired session lock as a leader" in primary.log(), primary)
    survives(pods, etcd.down(), primary, replica)


@pytest.mark.long
def test_the_labels_follow_the_role_through_outages(pods: Pods, etcd: Etcd) -> None:
    pod = on_etcd(pods, etcd, "labels-0", **SHORT)
    pod.start()
    has_label(pods, pod, "master")
    wait("it leads", pod.is_primary, pod)
    started = pod.sql("SELECT pg_postmaster_start_time()")
    with pods.api.away():
        pods.api.call("PATCH", "pods/labels-0", {"metadata": {"labels": {"spilo-role": None}}})
        pods.api.call("DELETE", "configmaps/labels-config")
        pod.wait_for_cycles(SHORT["ttl"])
    has_label(pods, pod, "master")
    wait("the copy is back", lambda: config(pods, pod), pod)
    assert pod.sql("SELECT pg_postmaster_start_time()") == started
    with etcd.down():
        has_label(pods, pod, "replica")
    has_label(pods, pod, "master")


@pytest.mark.long
def test_a_member_with_another_etcd_waits(pods: Pods, etcd: Etcd) -> None:
    primary, replica = pair(pods, etcd, "split")
    replica.signal(signal.SIGTERM)
    replica.ended()
    with etcd_server() as other:
        replica.variables = {**replica.variables, "ETCD3_HOSTS": other.host}
        replica.start()
        reason = f"but {primary.name} runs as its primary"
        wait("it waits or leads", lambda: replica.log().count(reason) > 1 or replica.is_promoted(), replica)
        assert (replica.is_promoted(), other.keys(), role_label(pods, replica)) == (False, {}, "None")
        wait("it says why", lambda: reason in annotations(pods, f"pods/{replica.name}").get(PROBLEM, ""), replica)


@pytest.mark.parametrize("has_old_keys", [False, pytest.param(True, marks=pytest.mark.long)])
def test_only_the_last_primary_leads_in_another_etcd(pods: Pods, etcd: Etcd, has_old_keys: bool) -> None:
    primary, replica = pair(pods, etcd, f"moved{has_old_keys:d}")
    copied_lock(pods, primary)
    replica.signal(signal.SIGTERM)
    replica.ended()
    primary.sql("CREATE TABLE written ()")
    primary.end()
    with etcd_server() as other:
        for key, value in etcd.keys().items():
            if has_old_keys and key.endswith(("/initialize", "/config")):
                other.put(key, value)
        for pod in (replica, primary):
            pod.variables = {**pod.variables, "ETCD3_HOSTS": other.host}
        replica.start()
        reason = f"{primary.name} was the last primary"
        wait("it waits or leads", lambda: replica.log().count(reason) > 1 or replica.is_promoted(), replica)
        assert not replica.is_promoted()
        primary.start()
        wait("the replica follows", replica.is_streaming, replica, primary)
        assert primary.sql("SELECT to_regclass('written')") == "written"


@pytest.mark.long
def test_the_primary_keeps_its_label_while_it_retakes_its_lock(pods: Pods, etcd: Etcd) -> None:
    """After an outage of etcd, the lease has expired with the lock and the member's key."""
    pod = on_etcd(pods, etcd, "retaken-0")
    pod.start()
    has_label(pods, pod, "master")
    wait("it leads", pod.is_primary, pod)
    labels = set()

    def has_a_new_lock(revoked: str) -> bool:
        labels.add(role_label(pods, pod))
        return any(key.endswith("/leader") for key in etcd.keys()) and lock_version(etcd, pod) != revoked  # noqa: SIM118

    for _ in range(3):
        version = lock_version(etcd, pod)
        for lease in etcd.call("lease/leases")["leases"]:
            etcd.call("lease/revoke", **lease)
        wait("it takes the lock again", lambda version=version: has_a_new_lock(version), pod)
    assert labels == {"master"}


@pytest.mark.long
def test_the_primary_keeps_its_key_although_a_stopped_replica_has_none(pods: Pods, etcd: Etcd) -> None:
    primary, replica = pair(pods, etcd, "gone", **SHORT)
    replica.end()
    wait("its key expires", lambda: len(primary.patroni("cluster")["members"]) == 1, primary)
    primary.sql("CREATE TABLE written ()")
    primary.signal(signal.SIGTERM)
    primary.ended()
    assert "keeping the leader key" in primary.log()


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "variables", "reason"),
    [
        ("password", {"ETCD3_PASSWORD": "wrong"}, "authentication failed, invalid user ID or password"),
        ("authority", {"ETCD3_CACERT": "/etcd/client.crt"}, "certificate verify failed"),
        ("port", {"ETCD3_HOSTS": "{address}:1"}, "Connection refused"),
        ("anonymous", {"ETCD3_USERNAME": ""}, "permission denied"),
    ],
)
def test_a_member_says_why_it_cannot_use_etcd(pods: Pods, name: str, variables: dict[str, str], reason: str) -> None:
    with etcd_server(tls=True, login=True) as etcd:
        pod = on_etcd(pods, etcd, f"{name}-0")
        pod.variables = {**pod.variables, **{key: text.format(address=etcd.address) for key, text in variables.items()}}
        pod.start()
        problem = wait("a report", lambda: annotations(pods, f"pods/{pod.name}").get(PROBLEM), pod, lives=False)
        assert reason in problem
        pod.signal(signal.SIGTERM)
        pod.ended()


@pytest.mark.long
@pytest.mark.parametrize("family", ["ETCD3", "ETCD"])
def test_the_data_is_named_without_patroni(pods: Pods, etcd: Etcd, family: str) -> None:
    pod = on_etcd(pods, etcd, f"named{family.lower()}-0", family=family)
    request = '{"kind": "name-data", "arguments": {"identifier": "%s"}}'
    command = ("sh", "-c", f"printf '{request}' $1 | $0 -m pgherd_instance job", pod.sandbox.python)
    for identifier in ("7001", "7002", "7002"):
        pod.run(*command, identifier)
        assert annotations(pods, f"configmaps/{pod.variables['SCOPE']}-config")["initialize"] == identifier
    with etcd.down(), pytest.raises(subprocess.CalledProcessError) as refused:
        pod.run(*command, "7003")
    assert "cannot write the system identifier" in refused.value.stdout
