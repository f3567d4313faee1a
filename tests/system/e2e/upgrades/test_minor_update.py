"""A cluster gets a server with column versions, and goes back only with the override."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from pgjobs.older_servers import OVERRIDE
from tests.support.platform.clusters import Cluster
from tests.support.platform.localkube_platform import CURRENT_IMAGE, PINNED_IMAGE
from tests.support.platform.platforms import Platform, eventually
from tests.support.servers.postgresql_server import current
from tests.system.e2e.commands import done, pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.needs("folders"), pytest.mark.long]


def wait_for_image(cluster: Cluster, image: str, members: int = 2) -> None:
    def images() -> list[str]:
        return [pod["spec"]["containers"][0]["image"] for pod in cluster.pods().values()]

    eventually(lambda: images() == [image] * members and cluster.settled(), f"all members run {image}")


def wait_for_message(cluster: Cluster, condition: str, text: str) -> None:
    eventually(lambda: text in cluster.condition(condition).get("message", ""), text)


def test_the_previous_image_needs_the_override(new_cluster: Callable[[], Cluster]) -> None:
    current(15)
    cluster = new_cluster().create(numberOfInstances=2, postgresql={"version": "15"}, dockerImage=PINNED_IMAGE)
    cluster.wait_settled(members=2)
    cluster.change(dockerImage=CURRENT_IMAGE)
    wait_for_image(cluster, CURRENT_IMAGE)
    started = cluster.ask("SELECT pg_postmaster_start_time()")

    cluster.change(dockerImage=PINNED_IMAGE)
    wait_for_message(cluster, "Progressing", f"set {OVERRIDE} to 15.19 in spec.env")
    assert cluster.ask("SELECT pg_postmaster_start_time()") == started

    cluster.change(env=[{"name": OVERRIDE, "value": "15.19"}])
    wait_for_image(cluster, PINNED_IMAGE)
    wait_for_message(cluster, "ConfigurationValid", "runs PostgreSQL 15.19 on data that 15.")


def test_a_standby_is_promoted_only_after_its_update(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    current(15)
    spec = {"numberOfInstances": 1, "postgresql": {"version": "15"}, "dockerImage": PINNED_IMAGE}
    source = new_cluster().create(**spec)
    source.wait_settled(members=1)
    standby = new_cluster().create(**spec, standby={"standby_host": source.name})
    standby.wait_settled(members=1)
    source.change(dockerImage=CURRENT_IMAGE)
    wait_for_image(source, CURRENT_IMAGE, members=1)
    with source.connect() as session:
        session.execute("CREATE TYPE address AS (city text)")
        session.execute("CHECKPOINT")

    def warns() -> bool:
        done(shared, "psql", standby.name, "-c", "CHECKPOINT")
        return "on data that 15." in standby.condition("ConfigurationValid")["message"]

    eventually(warns, "the standby finds the column version")
    for words in (("promote", standby.name), ("switchover", source.name, "--to-cluster", standby.name)):
        assert "--force accepts the damage" in pgherd(shared, *words, "--yes").stderr
    assert ["standby" in one.resource["spec"] for one in (source, standby)] == [False, True]

    source.change(numberOfInstances=0)
    standby.change(standby=None)
    wait_for_message(standby, "Progressing", "--force accepts the damage")
    standby.change(dockerImage=CURRENT_IMAGE)
    wait_for_message(standby, "Ready", "accepts writes")
