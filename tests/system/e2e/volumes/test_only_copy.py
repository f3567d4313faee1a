"""With default options, only a person destroys the last copy, and the same manifest never starts empty unasked."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from pgjobs.free_name import record_name
from pgjobs.keys import ONLY_COPY
from tests.support.platform.clusters import Cluster, manifest
from tests.support.platform.disasters import CLAIMS, archive_of, silence
from tests.support.platform.platforms import Platform, eventually, platform
from tests.system.e2e.commands import done

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-only-copy")]

PLAIN: dict[str, Any] = {"patroni": None}
ARCHIVE = {"destination": "s3://on-this-machine"}
ROWS = "SELECT count(*) FROM orders"
TABLES = "SELECT count(*) FROM pg_tables WHERE tablename = 'orders'"


@pytest.fixture(scope="module")
def place() -> Iterator[Platform]:
    with platform({"kubernetes": {"enable_last_copy_deletion": False}}) as made:
        made.operator.start()
        yield made


def write(cluster: Cluster) -> None:
    with cluster.connect() as session:
        session.execute("CREATE TABLE orders AS SELECT generate_series(1, 500) AS id")


def delete_unasked(cluster: Cluster) -> None:
    """Delete the resource as kubectl or a prune does, and wait for the end of the teardown."""
    cluster.api.call("DELETE", cluster.path)
    wait_for_teardown(cluster)


def wait_for_teardown(cluster: Cluster) -> None:
    eventually(lambda: not any(map(cluster.children, ("pods", "services", "configmaps"))), "the teardown has ended")


def labeled(cluster: Cluster) -> int:
    return sum(ONLY_COPY in claim["metadata"]["labels"] for claim in cluster.children(CLAIMS).values())


def wait_backed_up(cluster: Cluster) -> None:
    eventually(
        lambda: cluster.condition("BackedUp").get("status") == "True" and not labeled(cluster), "it is backed up"
    )


def wait_for_choice(cluster: Cluster, archive: object) -> None:
    question = f"{archive} has the data of an earlier cluster with this name. To fix: set spec.backup.recover"
    eventually(lambda: question in cluster.condition("Ready").get("message", ""), "the cluster asks for a choice")
    assert not cluster.primary()


def test_a_cluster_without_backups_gets_its_volumes_back(place: Platform) -> None:
    cluster = Cluster(place.api, "acid-plain").create(**PLAIN)
    cluster.wait_settled(members=2)
    write(cluster)
    assert cluster.condition("BackedUp")["reason"] == "NoArchive"
    assert "no backups, so the volumes have the only copy: acid-plain" in done(place, "get")
    assert labeled(cluster) == 2
    password = cluster.password("foo_user")

    delete_unasked(cluster)
    assert labeled(cluster) == 2
    cluster.create(**PLAIN).wait_settled(members=2)
    assert (cluster.ask(ROWS), cluster.password("foo_user")) == (500, password)

    delete_unasked(cluster)
    done(place, "delete", cluster.name, "--yes")
    eventually(lambda: not cluster.children(CLAIMS) and not cluster.children("secrets"), "nothing is kept")


@pytest.mark.long
def test_the_garbage_collector_takes_no_data(place: Platform) -> None:
    """The resource has an owner, which its children inherit. They all stop at once, and member 0 is the replica."""
    owner = place.api.call("POST", f"{place.core}/configmaps", {"metadata": {"name": "app"}})["metadata"]
    reference = {"apiVersion": "v1", "kind": "ConfigMap", "name": "app", "uid": owner["uid"]}
    cluster, body = Cluster(place.api, "acid-owned"), manifest("acid-owned", **PLAIN)
    place.api.call(
        "POST", cluster.resources, {**body, "metadata": {"name": cluster.name, "ownerReferences": [reference]}}
    )
    cluster.wait_settled(members=2)
    if cluster.primary() != "acid-owned-1":
        done(place, "switchover", cluster.name, "--yes")
    cluster.wait_healthy()
    write(cluster)
    password = cluster.password("foo_user")
    place.api.call("DELETE", f"{place.core}/configmaps/app")
    wait_for_teardown(cluster)
    assert labeled(cluster) == 2
    cluster.create(**PLAIN).wait_settled(members=2)
    assert (cluster.ask(ROWS), cluster.password("foo_user")) == (500, password)


@pytest.mark.long
@pytest.mark.needs("folders")
def test_the_same_manifest_waits_beside_its_archive(place: Platform) -> None:
    cluster = Cluster(place.api, "acid-saved").create(**PLAIN, backup=ARCHIVE)
    cluster.wait_settled(members=2)
    wait_backed_up(cluster)
    write(cluster)
    archive = archive_of(place, cluster)
    delete_unasked(cluster)
    assert not cluster.children(CLAIMS)
    assert not cluster.children("secrets")

    wait_for_choice(cluster.create(**PLAIN, backup=ARCHIVE), archive)
    silence(archive)
    cluster.change(backup={"recover": True})
    cluster.wait_settled(members=2)
    assert cluster.ask(ROWS) == 500


@pytest.mark.long
@pytest.mark.needs("folders")
def test_a_person_frees_the_name_once(place: Platform) -> None:
    spec = {**PLAIN, "backup": ARCHIVE, "numberOfInstances": 1}
    cluster = Cluster(place.api, "acid-free").create(**spec)
    cluster.wait_settled(members=1)
    write(cluster)
    wait_backed_up(cluster)
    done(place, "delete", cluster.name, "--yes")
    assert not cluster.children(CLAIMS)

    cluster.create(**spec).wait_settled(members=1)
    wait_backed_up(cluster)
    assert cluster.ask(TABLES) == 0
    assert record_name(cluster.name) not in cluster.children("configmaps")
    assert "OtherArchive" not in {event["reason"] for event in place.api.get(f"{cluster.core}/events")["items"]}

    archive = archive_of(place, cluster)
    delete_unasked(cluster)
    wait_for_choice(cluster.create(**spec), archive)
    cluster.change(backup={"recover": False})
    cluster.wait_settled(members=1)
    assert cluster.ask(TABLES) == 0


@pytest.mark.long
@pytest.mark.needs("folders")
def test_volumes_stay_if_the_archive_has_lost_its_backup(place: Platform) -> None:
    """The status still says that the cluster is backed up."""
    spec = {**PLAIN, "backup": ARCHIVE, "numberOfInstances": 1}
    cluster = Cluster(place.api, "acid-unsaved").create(**spec)
    cluster.wait_settled(members=1)
    wait_backed_up(cluster)
    write(cluster)
    (backups,) = archive_of(place, cluster).glob("*/basebackups_005")
    mode = backups.stat().st_mode
    for sentinel in backups.glob("*.json"):
        sentinel.unlink()
    backups.chmod(0o555)  # the member could complete another backup before it stops
    delete_unasked(cluster)
    backups.chmod(mode)
    assert not list(backups.glob("*.json"))
    assert labeled(cluster) == 1
    cluster.create(**spec).wait_settled(members=1)
    assert cluster.ask(ROWS) == 500
