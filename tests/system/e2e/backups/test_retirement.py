"""A cluster is retired, and restored by a user who knows only its namespace."""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import partial
from typing import Any

import pytest

from pgarchive.store import open_store
from tests.support.kube.api_client import eventually
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, platform
from tests.support.stores.object_stores import S3_KEYS, Servers
from tests.system.e2e.commands import done, pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-retirement"), pytest.mark.needs("folders")]

SECRET = "hunter2xyz"
RESOURCES = {"requests": {"cpu": "120m", "memory": "300Mi"}, "limits": {"cpu": "1", "memory": "700Mi"}}
ROWS = "SELECT array_agg(n ORDER BY n) FROM entries"


@pytest.fixture(scope="module")
def place() -> Iterator[Platform]:
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as made:
        made.operator.start()
        yield made


def answer(place: Platform, *words: str) -> Any:
    end = pgherd(place, *words, "-o", "json")
    assert end.returncode == 0, end.stderr
    return json.loads(end.stdout)


def refusal(place: Platform, *words: str) -> str:
    end = pgherd(place, *words)
    assert end.returncode == 1, end
    return " ".join(end.stderr.split())


def start(place: Platform, name: str, **spec: Any) -> Cluster:
    cluster = Cluster(place.api, name).create(**{"numberOfInstances": 1, **spec})
    eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "it has a backup")
    cluster.wait_settled()
    write(cluster, 1)
    return cluster


def write(cluster: Cluster, number: int) -> None:
    with cluster.connect(database="foo", user="zalando") as session:
        session.execute("CREATE TABLE IF NOT EXISTS entries (n integer)")
        session.execute("INSERT INTO entries VALUES (%s)", [number])


def rows(cluster: Cluster) -> Any:
    return eventually(lambda: cluster.ask(ROWS, database="foo", user="zalando"), "its owner logs in")


def test_a_retired_cluster_returns_with_its_roles_and_resources(place: Platform) -> None:
    cluster = start(place, "acid-ledger", resources=RESOURCES, env=[{"name": "API_TOKEN", "value": SECRET}])
    pods = cluster.uids()
    cluster.change(backup={"retain": 30})
    cluster.wait_settled()
    assert "is kept until you release it" in done(place, "backup", cluster.name, "--keep", "--yes")
    assert cluster.uids() == pods
    write(cluster, 2)
    assert "exists, and uses its archive" in refusal(place, "delete", cluster.name, "--archive", "--yes")
    assert answer(place, "delete", cluster.name, "--yes")["archive"]["isListed"]

    (archive,) = answer(place, "backups", "--deleted")
    assert [backup["permanent"] for backup in archive["backups"]][-1]
    assert archive["withheld"] == ["spec.env[API_TOKEN]"]
    (stored,) = place.home.glob("archives/spilo/acid-ledger/*/wal/owner/manifest.json")
    assert SECRET not in stored.read_text()
    assert answer(place, "restore", archive["name"], "--at", "latest", "--yes")["isReady"]
    spec = cluster.resource["spec"]
    assert (rows(cluster), spec["resources"], spec["backup"]) == ([1, 2], RESOURCES, {"retain": 30})
    cluster.destroy()


@pytest.mark.long
def test_a_kept_backup_of_a_replica_outlives_a_retention_that_changes_while_the_pods_run(place: Platform) -> None:
    copy = {"destination": "s3://on-this-machine/far"}
    cluster = start(place, "acid-kept", numberOfInstances=2, backup={"copy": copy})
    cluster.wait_settled(members=2)
    listed, pods = partial(answer, place, "backups", cluster.name), cluster.uids()
    done(place, "backup", cluster.name, "--keep", "--yes")
    (kept,) = (backup["name"] for backup in listed()["backups"] if backup["permanent"])
    write(cluster, 2)
    eventually(lambda: f"copy: keeps {kept}" in done(place, "backups", cluster.name), "the copy keeps it")

    cluster.change(backup={"retain": 9, "copy": {**copy, "retain": 90}})
    for directory, days in (("env", "9"), ("env-copy", "90")):
        for uid in pods.values():
            file = place.home / "pods" / uid[:8] / "postgres/run/etc/wal-e.d" / directory / "BACKUP_NUM_TO_RETAIN"
            eventually(lambda file=file, days=days: file.read_text() == days, f"{file} has {days}")
    cluster.wait_settled()
    assert cluster.uids() == pods

    done(place, "restore", cluster.name, "--backup", kept, "--yes")
    then = Cluster(place.api, "acid-kept-then")
    assert rows(then) == [1]
    assert {one["name"] for one in answer(place, "backups", "-A")} >= {cluster.name, then.name}
    then.destroy()
    assert answer(place, "backup", cluster.name, "--release", kept, "--yes")["backup"] == kept
    assert not any(backup["permanent"] for one in (listed(), listed()["copy"]) for backup in one["backups"])
    assert "has no kept backup" in refusal(place, "backup", cluster.name, "--release", kept, "--yes")
    cluster.destroy()


@pytest.mark.long
def test_an_encrypted_archive_in_a_bucket_of_its_own_is_found_restored_and_deleted(place: Platform) -> None:
    with Servers() as servers:
        variables = servers.variables("s3", "own")
        values = {**S3_KEYS, "key": "k" * 32}
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "own"}, "stringData": values}
        place.api.call("POST", "/api/v1/namespaces/default/secrets", secret)
        store = {"destination": variables["WALG_S3_PREFIX"], "endpoint": variables["AWS_ENDPOINT"], "secretName": "own"}
        key = {"name": "WALG_LIBSODIUM_KEY", "valueFrom": {"secretKeyRef": {"name": "own", "key": "key"}}}
        cluster = start(place, "acid-own", backup=store, env=[key])
        uid = cluster.resource["metadata"]["uid"]
        done(place, "delete", cluster.name, "--yes")
        assert uid in [archive["uid"] for archive in answer(place, "backups", "--deleted")]

        manifest = answer(place, "restore", cluster.name, "--at", "latest", "--as", "acid-copy", "--dry-run")[
            "manifest"
        ]
        manifest["spec"]["env"].append({"name": "PGHERD_ARCHIVE", "value": "false"})
        copy = Cluster(place.api, "acid-copy")
        place.api.call("POST", copy.resources, manifest)
        assert rows(copy) == [1]
        assert "no backup of its own" in refusal(place, "delete", cluster.name, "--archive", "--yes")
        done(place, "delete", copy.name, "--yes")

        assert answer(place, "delete", cluster.name, "--archive", "--yes")["isDeleted"]
        assert not list(open_store(variables).tree("spilo/acid-own"))
        assert "no archive of a deleted cluster" in refusal(place, "backups", cluster.name, "--deleted")
