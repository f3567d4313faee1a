"""An extension image is checked, reaches the members, and survives an upgrade, a clone and a restore."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from typing import Any

import pytest

from clusters import Cluster
from comparison import compared
from extension_images import NAME, QUERY, write_image
from localkube_platform import LocalkubePlatform
from platforms import eventually, platform

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.needs("folders"),
    pytest.mark.xdist_group("e2e-extensions"),
]


def using(tag: str) -> dict[str, Any]:
    return {"extensions": [{"name": NAME, "image": f"{NAME}:{tag}", "preload": [NAME]}]}


@pytest.mark.timeout(1800)
def test_the_life_of_an_extension(shared: LocalkubePlatform, new_cluster: Callable[[], Cluster]) -> None:
    images = shared.home / "images"
    write_image(images / f"{NAME}:17", 17)
    write_image(images / f"{NAME}:both", 17, 18)
    write_image(images / f"{NAME}:mislabeled", 17, built_for=18)
    with compared(shared, new_cluster(), numberOfInstances=1, postgresql={"version": "17"}) as comparison:
        cluster = comparison.cluster
        uids = cluster.uids()
        for tag, reason in (("absent", "downloads no images"), ("mislabeled", "library is version 18")):
            cluster.change(**using(tag))
            eventually(lambda text=reason: text in cluster.condition("Progressing").get("message", ""), reason)
        assert (cluster.uids(), comparison.writer.cuts) == (uids, 0)
        cluster.change(extensions=None)
        eventually(lambda: cluster.settled() and cluster.children("pods").keys() == uids.keys(), "no check is left")

        comparison.make("an extension", using("17"))
        with cluster.connect() as session:
            session.execute(f"CREATE EXTENSION {NAME}; CREATE TABLE spans AS SELECT '1 .. 3'::seg AS span")
        assert cluster.ask(QUERY) is True

    cluster.change(postgresql={"version": "18"}, **using("both"))
    eventually(lambda: cluster.settled() and cluster.ask("SHOW server_version").startswith("18"), "it is upgraded")
    clone = new_cluster().create(numberOfInstances=1, clone={"cluster": cluster.name}, **using("both"))
    clone.wait_settled(members=1)
    for one in (cluster, clone):
        assert one.ask("SELECT span::text FROM spans") == "1 .. 3"
        assert NAME in one.ask("SHOW shared_preload_libraries").split(",")


@pytest.mark.timeout(1800)
def test_a_restored_cluster_has_the_extension() -> None:
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as made:
        made.operator.start()
        write_image(made.home / f"images/{NAME}:18", 18)
        with compared(made, Cluster(made.api, "acid-spans"), numberOfInstances=1, **using("18")) as comparison:
            cluster = comparison.cluster
            with cluster.connect() as session:
                session.execute(f"CREATE EXTENSION {NAME}; CREATE TABLE spans AS SELECT '1 .. 3'::seg AS span")
            eventually(lambda: cluster.condition("Archiving").get("status") == "True", "WAL is archived")
            done = comparison.command("backup", cluster.name, "--yes")
            assert done.returncode == 0, done.stderr
            cluster.ask("SELECT pg_sleep(1), txid_current()")
            now: datetime = cluster.ask("SELECT clock_timestamp()")
            cluster.ask("SELECT txid_current()")
            done = comparison.command("restore", cluster.name, "--at", now.isoformat(), "--as", "acid-copy", "--yes")
            assert done.returncode == 0, done.stderr
        assert Cluster(made.api, "acid-copy").ask("SELECT span::text FROM spans") == "1 .. 3"
