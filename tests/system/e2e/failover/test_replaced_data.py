"""A member whose volume returns empty, or from a snapshot, does not lead under its old name."""

from __future__ import annotations

import contextlib
import re
import shutil
import signal
import subprocess

import pytest

from tests.support.platform.clusters import CONFIRMING, SYNCHRONOUS, Cluster, Writer
from tests.support.platform.disasters import CLAIMS, excuse_lost_volumes
from tests.support.platform.platforms import eventually, platform, signal_all
from tests.support.servers.etcd_server import etcd_server
from tests.system.e2e.commands import command

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("faults")]


@pytest.fixture
def place():
    with platform(
        {"kubernetes": {"enable_readiness_probe": True}, "aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}
    ) as made:
        made.operator.start()
        yield made
        excuse_lost_volumes()


def backed_up(place, members):
    cluster = Cluster(place.api, "acid-shop").create(numberOfInstances=members, patroni=SYNCHRONOUS)
    cluster.wait_settled(members=members)
    eventually(cluster.synchronous, "a standby is synchronous")
    eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "it has a backup")
    return cluster


def write(cluster):
    """Return rows that every member has."""
    with Writer(cluster) as writer:
        writer.progress()
    for pod in cluster.pods().values():
        eventually(lambda at=pod["status"]["podIP"]: rows(cluster, at) >= writer.acknowledged, "it has all rows")
    return writer.acknowledged


def rows(cluster, host=""):
    return set(eventually(lambda: cluster.ask("SELECT array_agg(number) FROM written", host), "a server answers"))


def lose_volume(place, cluster, pod):
    claim = f"{cluster.core}/{CLAIMS}/pgdata-{pod}"
    lost = place.api.get(claim)["metadata"]["uid"]
    place.api.call("DELETE", claim)
    if pod in cluster.pods():
        place.kill_pod(pod)
        place.api.call("DELETE", f"{cluster.core}/pods/{pod}?gracePeriodSeconds=0")
    eventually(lambda: (place.api.find(claim) or {}).get("metadata", {}).get("uid") != lost, "the volume is gone")


@contextlib.contextmanager
def frozen(place, *pods):
    pids = [pid for pod in pods for pid in place.pids(pod)]
    signal_all(pids, signal.SIGSTOP)
    try:
        yield
    finally:
        signal_all(pids, signal.SIGCONT)


def printed_cure(cluster, missing):
    """Wait until the status names the missing member, and return the command that gives up its commits."""

    def cure():
        message = cluster.condition("Ready")["message"]
        is_named = re.search(rf"Still missing: {missing} \([^)]*\)\. ", message)
        return is_named and message.partition(": pgherd ")[2].split()

    return eventually(cure, f"the status says that {missing} is missing")


@pytest.mark.parametrize("store", ["kubernetes", "etcd"])
def test_the_last_volume_is_awaited_and_leads(place, store):
    with etcd_server(place.own_address) if store == "etcd" else contextlib.nullcontext() as etcd:
        if etcd:
            place.configure(etcd_host=etcd.host)
        cluster = backed_up(place, 3)
        written = write(cluster)
        members = cluster.patroni(cluster.primary())["members"]
        lost = [one["name"] for one in members if one["role"] in ("leader", *CONFIRMING)]
        (survivor,) = cluster.pods().keys() - lost
        with frozen(place, survivor):
            with frozen(place, *lost):
                for pod in lost:
                    lose_volume(place, cluster, pod)
            printed_cure(cluster, survivor)
            assert not any(map(cluster.writable, lost))
        cluster.wait_settled(members=3)
        assert cluster.primary() == survivor
        assert rows(cluster) >= written


def test_a_snapshot_of_the_primary_leads_only_if_the_user_says_so(place, tmp_path):
    cluster = backed_up(place, 2)
    primary, (replica,) = cluster.primary(), cluster.replicas()
    in_snapshot = write(cluster)
    with frozen(place, primary):
        subprocess.run(["cp", "-a", place.volume(primary) / "pgroot", tmp_path], check=True)
    write(cluster)
    with frozen(place, replica):
        lose_volume(place, cluster, primary)
        eventually(lambda: cluster.patroni(primary, "patroni"), "the member runs again")
        with place.staying_dead(primary):
            place.kill_pod(primary)
            shutil.rmtree(place.volume(primary) / "pgroot")
            subprocess.run(["cp", "-a", tmp_path / "pgroot", place.volume(primary)], check=True)
        cure = printed_cure(cluster, replica)
        assert not cluster.writable(primary)
        command(place, *cure)
        assert rows(cluster) >= in_snapshot
    cluster.wait_settled(members=2)


def test_a_cluster_wakes_without_the_volume_of_member_0(place):
    cluster = backed_up(place, 3)
    written = write(cluster)
    command(place, "hibernate", cluster.name)
    eventually(lambda: not cluster.pods(), "all members have stopped")
    lose_volume(place, cluster, "acid-shop-0")
    cluster.change(hibernated=False)
    cluster.wait_settled(members=3)
    assert rows(cluster) >= written
    assert cluster.children("statefulsets", "apps/v1")[cluster.name]["spec"]["podManagementPolicy"] == "OrderedReady"
