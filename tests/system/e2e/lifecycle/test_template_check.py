"""A cluster of one member survives an image or an option that cannot work, and a new one can be corrected."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable

import pytest

from pgjobs.keys import CHECK_RESULT
from tests.support.platform.clusters import Cluster, Writer
from tests.support.platform.localkube_platform import IMAGE
from tests.support.platform.platforms import Platform, eventually, platform

pytestmark = [pytest.mark.cluster, pytest.mark.needs("folders"), pytest.mark.xdist_group("e2e-template-check")]

ALONE = {"numberOfInstances": 1, "users": {}, "databases": {}}


def held(cluster: Cluster, reason: str) -> None:
    eventually(lambda: reason in cluster.condition("Progressing").get("message", ""), reason)


def member(cluster: Cluster) -> tuple[str, str]:
    """Return the uid and the image of the only member's pod; empty while there is none."""
    pod = cluster.pods().get(f"{cluster.name}-0")
    return (pod["metadata"]["uid"], pod["spec"]["containers"][0]["image"]) if pod else ("", "")


def command(place: Platform, *words: str) -> list[str]:
    where = ["--kubeconfig", str(place.kubeconfig), "-n", place.api.namespace]
    return [sys.executable, "-m", "pgherd.cli", *where, *words]


def test_an_image_is_tried_against_the_data(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(**ALONE)
    cluster.wait_settled(members=1)
    with cluster.connect() as session:
        session.execute("CREATE DATABASE shop")
        session.execute("CREATE TABLE words (word text PRIMARY KEY)")  # makes the check compare the sort order
    with cluster.connect(database="shop") as session:
        # As if the present image had a newer version than the next one.
        session.execute("CREATE EXTENSION seg; UPDATE pg_extension SET extversion = '9.9' WHERE extname = 'seg'")
    before, reason = member(cluster), "database shop needs the extension seg 9.9, but the image has 1.4"
    cluster.change(dockerImage="absent.invalid/postgres:1")
    held(cluster, "the image absent.invalid/postgres:1 failed the image check")
    cluster.change(dockerImage=f"{IMAGE}-2")
    held(cluster, f"the image {IMAGE}-2 failed the image check: {reason}")
    assert reason in subprocess.run(command(shared, "plan", cluster.name), capture_output=True, text=True).stdout
    eventually(lambda: reason in str(shared.api.get(f"{cluster.core}/events")), "an event has the reason")
    assert member(cluster) == before

    for name in cluster.children("pods"):
        shared.api.call("DELETE", f"{cluster.core}/pods/{name}")
    eventually(lambda: member(cluster)[0] not in ("", before[0]) and cluster.ask("SELECT 1") == 1, "it returns")
    assert member(cluster)[1] == IMAGE

    def repeated() -> str:
        pods = cluster.children("pods")
        return next((name for name, pod in pods.items() if pod["status"].get("phase") == "Failed"), "")

    failed = eventually(repeated, "the check is repeated with the same result")
    with cluster.connect(database="shop") as session:
        session.execute("DROP EXTENSION seg")
    shared.api.call("DELETE", f"{cluster.core}/pods/{failed}")
    eventually(lambda: member(cluster)[1] == f"{IMAGE}-2" and cluster.settled(), "it gets the image")
    assert list(cluster.children("pods")) == [f"{cluster.name}-0"]
    assert CHECK_RESULT not in cluster.resource["metadata"].get("annotations", {})


@pytest.mark.long  # test_archive_check.py has the pod's half
def test_an_image_reads_the_archive_with_the_key_from_a_secret() -> None:
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as place:
        place.operator.start()
        cluster = Cluster(place.api, "acid-archived")
        secret = {"metadata": {"name": "key"}, "stringData": {"key": "a key that is long enough for libsodium"}}
        place.api.call("POST", f"{cluster.core}/secrets", {"apiVersion": "v1", "kind": "Secret", **secret})
        key = {"name": "WALG_LIBSODIUM_KEY", "valueFrom": {"secretKeyRef": {"name": "key", "key": "key"}}}
        cluster.create(**ALONE, env=[key]).wait_settled(members=1)
        eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "a backup exists")
        part = max((place.home / "archives").rglob("tar_partitions/*"), key=lambda file: file.stat().st_size)
        sound = part.read_bytes()
        part.write_bytes(sound[:50_000] + bytes(100) + sound[50_100:])
        cluster.change(dockerImage=f"{IMAGE}-2")
        held(cluster, "failed the image check: the image cannot read the archive: basebackups_005")
        part.write_bytes(sound)
        (failed,) = (name for name in cluster.children("pods") if "-check-" in name)
        place.api.call("DELETE", f"{cluster.core}/pods/{failed}")
        eventually(lambda: member(cluster)[1] == f"{IMAGE}-2" and cluster.settled(), "it gets the image")
        assert CHECK_RESULT not in cluster.resource["metadata"].get("annotations", {})


@pytest.mark.long  # test_template_check.py of the planner and test_image_check.py have the two halves
def test_the_only_member_keeps_running_with_an_option_that_its_image_refuses() -> None:
    with platform({}) as place:
        place.operator.start()
        cluster = Cluster(place.api, "acid-alone").create(**ALONE)
        cluster.wait_settled(members=1)
        before = member(cluster)
        with Writer(cluster) as writer:
            place.settings(teams_api={"pam_configuration": "wrong"})
            held(cluster, "PAM_OAUTH2 failed the image check: PAM_OAUTH2: needs an https URL")
            writer.progress()
            assert (cluster.ask("SELECT 1"), cluster.condition("Ready")["status"]) == (1, "True")
            place.settings(teams_api={"pam_configuration": None})
            cluster.wait_settled(members=1)
            assert (member(cluster), writer.lost()) == (before, set())


@pytest.mark.long  # tests/pgherd/plan/comparison/test_no_data.py has the rules
def test_a_cluster_that_never_started_can_be_corrected(new_cluster: Callable[[], Cluster]) -> None:
    wrong = {"numberOfInstances": 2, "postgresql": {"version": "13"}, "dockerImage": "pgherd/postgres:without-13"}
    cluster = new_cluster().create(**ALONE | wrong)
    eventually(lambda: "13" in cluster.condition("Degraded").get("message", ""), "the status names the version")
    cluster.change(numberOfInstances=1, postgresql={"version": "18"})
    cluster.wait_settled(members=1)
    assert cluster.ask("SHOW server_version").startswith("18")
