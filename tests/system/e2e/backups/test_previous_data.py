"""The previous data of a restore survives while its pod is pending, and goes once the user gives it up."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from pgjobs.keys import KEPT_COPIES, PREVIOUS_DATA
from tests.support.kube.operation_objects import ask, begin, ended
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually, platform
from tests.system.e2e.commands import done, pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.long]

ROWS = "SELECT count(*) FROM orders"
MOUNTED = {"metadata": {"name": "mounted"}, "data": {"key": "value"}}
VOLUME = {"name": "mounted", "mountPath": "/mounted", "volumeSource": {"configMap": {"name": "mounted"}}}
KEEPER = "acid-shop-1"


@pytest.fixture
def place() -> Iterator[Platform]:
    """A scale-down deletes the claim."""
    kubernetes = {"persistent_volume_claim_retention_policy": {"when_scaled": "delete"}}
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}, "kubernetes": kubernetes}) as made:
        made.operator.start()
        yield made


def claim(cluster: Cluster) -> Any:
    return cluster.api.get(f"{cluster.core}/persistentvolumeclaims/pgdata-{KEEPER}")["metadata"]


def recorded(cluster: Cluster) -> list[str]:
    return [one["rows"] for one in json.loads(claim(cluster).get("annotations", {}).get(KEPT_COPIES, "[]"))]


def lead(place: Platform, cluster: Cluster, member: str) -> None:
    if cluster.primary() != member:
        done(place, "switchover", cluster.name, "--to", member, "--yes")
    cluster.wait_settled(members=2)


def restored(place: Platform) -> Cluster:
    """Return a cluster with 100 rows, whose replica keeps the data with 101 from before the restore."""
    place.api.call("POST", f"{place.core}/configmaps", MOUNTED)
    cluster = Cluster(place.api, "acid-shop").create(volume={"size": "2Gi"}, additionalVolumes=[VOLUME])
    cluster.wait_settled(members=2)
    lead(place, cluster, KEEPER)
    eventually(lambda: "any point in time from" in pgherd(place, "backups", cluster.name).stdout, "there is a backup")
    with cluster.connect() as session:
        session.execute("CREATE TABLE orders AS SELECT generate_series(1, 100) AS id")
        time = cluster.ask("SELECT clock_timestamp()").isoformat()
        session.execute("INSERT INTO orders VALUES (101)")
    done(place, "restore", cluster.name, "--at", time, "--in-place", "--yes")
    lead(place, cluster, "acid-shop-0")
    assert (cluster.ask(ROWS), recorded(cluster)) == (100, ["unique"])
    return cluster


@contextmanager
def pending(cluster: Cluster) -> Iterator[None]:
    """Replace the keeper's pod with one that lacks a volume, so that it cannot start."""
    old = cluster.uids()[KEEPER]
    cluster.api.call("DELETE", f"{cluster.core}/configmaps/mounted")
    cluster.api.call("DELETE", f"{cluster.core}/pods/{KEEPER}")
    eventually(lambda: cluster.uids().get(KEEPER, old) != old, "the pod is replaced")
    yield
    pod = cluster.pods()[KEEPER]
    assert (pod["status"]["phase"], PREVIOUS_DATA in pod["metadata"]["annotations"]) == ("Pending", False)
    cluster.api.call("POST", f"{cluster.core}/configmaps", MOUNTED)


def test_previous_data_survives_a_scale_down_and_a_move_while_its_pod_is_pending(place: Platform) -> None:
    cluster = restored(place)
    uid, obstacle = claim(cluster)["uid"], f"{KEEPER} keeps previous data"
    with pending(cluster):
        cluster.change(numberOfInstances=1)
        eventually(lambda: obstacle in str(cluster.resource["status"]), "the scale-down is held back")
        cluster.change(numberOfInstances=2, volume={"size": "1Gi"})
        moved = ask(cluster, "Move", "move")
        assert (moved["phase"], obstacle in moved["message"]) == ("Failed", True), moved
        cluster.change(volume={"size": "2Gi"})
        begin(cluster, "Revert", "back")
        back = f"{place.api.root('pgherd.io/v1alpha1')}/postgresoperations/{cluster.name}-back"
        eventually(lambda: "has not started" in str(place.api.get(back).get("status")), "the rollback waits")
    assert ended(cluster, "back")["phase"] == "Succeeded"
    assert (cluster.ask(ROWS), claim(cluster)["uid"]) == (101, uid)

    lead(place, cluster, "acid-shop-0")
    with pending(cluster):
        assert "is given up" in done(place, "restore", cluster.name, "--confirm", "--yes")
        assert recorded(cluster) == ["given up"]
    eventually(lambda: recorded(cluster) == [], "the pod has returned, and deleted the data")
    again = pgherd(place, "restore", cluster.name, "--back", "--yes")
    assert "no member keeps previous data" in again.stderr
    assert "reports previous data" in again.stdout
    assert "counted these" not in again.stdout
    assert cluster.ask(ROWS) == 101
