"""Clusters of earlier versions under this operator: their settings, and the rule for mixed versions."""

from __future__ import annotations

import json
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from pgherd.cli.local.home import IMAGE
from pgjobs.member_settings import KEPT_DEFAULTS, SECTION
from tests.support.host.releases import VERSION_0_3, VERSION_0_4
from tests.support.kube.operation_objects import ask, begin, ended, objects, unfinished
from tests.support.platform.clusters import Cluster, Writer
from tests.support.platform.localkube_platform import LocalkubePlatform, platform
from tests.support.platform.platforms import eventually
from tests.system.random_user.versions import CHECKOUT, install, release, run_operator

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("faults")]

LOGICAL_SLOTS = "SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical'"
SERVER = {"version": "17", "parameters": {"wal_level": "logical"}}


@pytest.fixture
def machine() -> Iterator[LocalkubePlatform]:
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as made:
        yield made


def cluster_of(machine: LocalkubePlatform, commit: str, **spec: Any) -> Cluster:
    """Return a running cluster whose operator and pods are those of the commit."""
    install(machine, release(machine.home / "release", commit))
    cluster = Cluster(machine.api, "acid-mixed").create(**spec)
    cluster.wait_settled(members=2)
    return cluster


def succeeds(status: Any) -> str:
    assert status["phase"] == "Succeeded", status
    return str(status["message"])


def major(cluster: Cluster) -> int:
    return int(cluster.ask("SELECT current_setting('server_version_num')::int / 10000"))


def begin_logical_upgrade(machine: LocalkubePlatform, cluster: Cluster) -> None:
    """Create the operation before the operator can create one that upgrades in place."""
    machine.operator.stop()
    cluster.change(postgresql={"version": "18"})
    begin(cluster, "Upgrade", "up", to="18", strategy="logical")
    machine.operator.start()


def test_an_update_changes_no_setting_until_the_manifest_asks(machine: LocalkubePlatform) -> None:
    def state() -> tuple[Any, ...]:
        stored = machine.api.get(f"{machine.core}/configmaps/{cluster.name}-config")["metadata"]["annotations"]
        configuration = json.loads(stored["config"])
        # The update records the defaults that the cluster keeps. That is no setting.
        own = configuration["postgresql"].pop(SECTION, {})
        own.pop(KEPT_DEFAULTS, None)
        return (
            cluster.uids(),
            cluster.ask("SELECT pg_postmaster_start_time()"),
            cluster.ask("SELECT json_object_agg(name, setting) FROM pg_settings"),
            configuration,
            own,
        )

    def change(**spec: Any) -> None:
        cluster.change(**spec)
        cluster.wait_settled(members=2)

    cluster = cluster_of(machine, "601dad17")
    before = state()
    run_operator(machine, CHECKOUT)
    change(users={"proves_a_pass": []})
    assert state() == before

    change(postgresql={"tuning": "auto"})
    tuned = {one["name"]: one["value"] for one in cluster.resource["status"]["tuning"]}
    assert tuned["wal_compression"] == "lz4"
    eventually(lambda: {name: cluster.ask(f"SHOW {name}") for name in tuned} == tuned, "the server has the values")
    change(postgresql={"tuning": None})
    eventually(lambda: state() == before, "all settings are back, without a restart")


def update_the_image(machine: LocalkubePlatform, cluster: Cluster) -> None:
    uids = set(cluster.uids().values())
    install(machine, CHECKOUT)
    cluster.change(dockerImage=f"{IMAGE}:new")
    eventually(lambda: not uids & set(cluster.uids().values()), "the pods are replaced")
    cluster.wait_settled(members=2)
    eventually(lambda: cluster.condition("ConfigurationValid")["reason"] != "EarlierImage", "the reason is gone")


def refuses_the_image(status: Any) -> None:
    assert status["phase"] == "Failed", status
    assert "is from an earlier version of pgherd" in status["message"]


def test_a_cluster_of_0_4_works_and_keeps_its_previous_data_until_its_image_is_updated(
    machine: LocalkubePlatform,
) -> None:
    cluster = cluster_of(machine, VERSION_0_4, postgresql=SERVER)
    with cluster.connect() as session:
        session.execute("CREATE TABLE kept AS SELECT 1 AS id")
    cluster.change(postgresql={"version": "18"})
    eventually(lambda: "last-major-upgrade-success" in cluster.resource["metadata"].get("annotations", {}), "upgraded")
    eventually(lambda: not unfinished(machine.api), "the upgrade has ended")

    run_operator(machine, CHECKOUT)
    eventually(lambda: cluster.condition("ConfigurationValid")["reason"] == "EarlierImage", "the image is named")
    refuses_the_image(ask(cluster, "Confirm", "too-early"))
    refuses_the_image(ask(cluster, "Revert", "also-too-early"))
    cluster.wait_settled(members=2)
    succeeds(ask(cluster, "Backup", "backup"))
    succeeds(ask(cluster, "Switchover", "switchover"))

    update_the_image(machine, cluster)
    succeeds(ask(cluster, "Revert", "back"))
    assert (major(cluster), cluster.ask("SELECT id FROM kept")) == (17, 1)
    succeeds(ask(cluster, "Confirm", "confirm"))


def test_an_upgrade_that_0_3_began_is_left_to_it(machine: LocalkubePlatform) -> None:
    def upgrade() -> Any:
        return machine.api.get(f"{objects(machine.api)}/{cluster.name}-up")

    later = datetime.now(UTC) + timedelta(hours=12)
    window = f"{later:%H}:00-{later:%H}:59"
    cluster = cluster_of(machine, VERSION_0_3, postgresql=SERVER, maintenanceWindows=[window])
    with Writer(cluster) as writer:
        writer.progress()
        begin_logical_upgrade(machine, cluster)
        eventually(lambda: "window" in upgrade().get("status", {}).get("message", ""), "it is prepared")
        steps = upgrade()["status"]["steps"]

        run_operator(machine, CHECKOUT)
        eventually(lambda: "so it is left alone" in upgrade()["status"]["message"], "the operator has seen it")
        cluster.change(maintenanceWindows=None)
        generation = cluster.resource["metadata"]["generation"]
        eventually(lambda: cluster.resource["status"]["observedGeneration"] == generation, "the window is open")
        assert cluster.condition("ConfigurationValid")["reason"] == "EarlierImage"
        assert (upgrade()["status"]["steps"], upgrade()["metadata"].get("finalizers")) == (steps, None)
        assert (major(cluster), cluster.ask(LOGICAL_SLOTS) > 0) == (17, True)

        run_operator(machine, machine.home / "release/src")
        succeeds(ended(cluster, "up"))
        writer.progress()
        assert (major(cluster), writer.lost()) == (18, set())

    run_operator(machine, CHECKOUT)
    refuses_the_image(ask(cluster, "Confirm", "too-early"))
    update_the_image(machine, cluster)
    succeeds(ask(cluster, "Confirm", "confirm"))
