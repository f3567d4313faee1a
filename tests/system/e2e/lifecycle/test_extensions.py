"""An extension image is checked, reaches the members, and survives upgrades, rollbacks, a clone and a restore."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Callable
from datetime import datetime
from typing import Any

import pytest

from tests.support.platform.clusters import Cluster
from tests.support.platform.comparison import compared
from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import eventually, platform
from tests.support.servers.extension_images import NAME, QUERY, write_image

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
@pytest.mark.parametrize(("strategy", "members"), [("in-place", 2), ("logical", 1)])
def test_an_extension_stays_until_no_data_needs_it(
    shared: LocalkubePlatform, new_cluster: Callable[[], Cluster], strategy: str, members: int
) -> None:
    write_image(shared.home / f"images/{NAME}:{strategy}", 17, 18)
    server = {"version": "17", "parameters": {"wal_level": "logical"}}
    cluster = new_cluster().create(numberOfInstances=members, postgresql=server, **using(strategy))
    cluster.wait_settled(members=members)

    def upgrade(version: str, *words: str) -> None:
        where = ["--kubeconfig", str(shared.kubeconfig), "-n", shared.api.namespace]
        subprocess.run(
            [sys.executable, "-m", "pgherd.cli", *where, "upgrade", cluster.name, *words, "--yes"], check=True
        )
        eventually(lambda: cluster.ask("SHOW server_version").startswith(version), f"{version} runs")

    def held(reason: str) -> None:
        eventually(lambda: reason in cluster.condition("Progressing").get("message", ""), reason)

    with cluster.connect() as session:
        session.execute(f"CREATE EXTENSION {NAME}; CREATE TABLE spans (id int PRIMARY KEY, span seg)")
        session.execute("INSERT INTO spans VALUES (1, '1 .. 3')")
    uids = cluster.uids()
    cluster.change(extensions=None)
    held(f"database postgres has the extension {NAME}. To fix")

    upgrade("18", "--to", "18", "--strategy", strategy)
    assert cluster.ask("INSERT INTO spans VALUES (2, '2 .. 4') RETURNING id") == 2
    upgrade("17", "--back")
    kept = ["1 .. 3", "2 .. 4"] if strategy == "logical" else ["1 .. 3"]
    assert cluster.ask("SELECT array_agg(span::text ORDER BY id) FROM spans") == kept

    cluster.change(postgresql=server)
    with cluster.connect() as session:
        session.execute(f"DROP EXTENSION {NAME} CASCADE")
    held("the data kept for a rollback may use it")
    assert cluster.uids() == uids
    upgrade("17", "--confirm")
    eventually(lambda: not set(cluster.uids().values()) & set(uids.values()) and cluster.settled(), "new pods")
    assert cluster.ask(f"SELECT count(*) FROM pg_available_extensions WHERE name = '{NAME}'") == 0


@pytest.mark.timeout(1800)
def test_a_restored_cluster_and_a_backup_proof_have_the_extension() -> None:
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}, "backup_proof_schedule": "* * * * *"}) as made:
        made.operator.start()
        write_image(made.home / f"images/{NAME}:18", 18)
        with compared(made, Cluster(made.api, "acid-spans"), numberOfInstances=1, **using("18")) as comparison:
            cluster = comparison.cluster
            with cluster.connect() as session:
                session.execute(f"CREATE EXTENSION {NAME}; CREATE TABLE spans AS SELECT '1 .. 3'::seg AS span")
            eventually(lambda: cluster.condition("Archiving").get("status") == "True", "WAL is archived")
            done = comparison.command("backup", cluster.name, "--yes")
            assert done.returncode == 0, done.stderr

            def restorable_now() -> datetime | None:
                windows = json.loads(comparison.command("backups", cluster.name, "-o", "json").stdout)["restorable"]
                clock: datetime = cluster.ask("SELECT clock_timestamp()")
                return clock if windows and datetime.fromisoformat(windows[-1]["start"]) < clock else None

            now = eventually(restorable_now, "the recovery window has begun")
            cluster.ask("SELECT txid_current()")
            done = comparison.command("restore", cluster.name, "--at", now.isoformat(), "--as", "acid-copy", "--yes")
            assert done.returncode == 0, done.stderr
        assert Cluster(made.api, "acid-copy").ask("SELECT span::text FROM spans") == "1 .. 3"
        cluster.change(enableBackupProof=True)
        eventually(lambda: cluster.condition("BackupProved").get("status") == "True", "the backup is proved")
