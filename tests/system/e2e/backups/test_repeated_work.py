"""A clone, a restore in place and an upgrade do their costly work once. The tests count it."""

from __future__ import annotations

import json
from collections.abc import Iterator
from urllib.parse import unquote_plus

import pytest

from tests.support.platform.clusters import Cluster
from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import eventually, platform
from tests.system.e2e.commands import done

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.xdist_group("e2e-repeated-work"),
    pytest.mark.needs("faults"),
]
NAME = "acid-once"


@pytest.fixture(scope="module")
def place() -> Iterator[LocalkubePlatform]:
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as made:
        assert isinstance(made, LocalkubePlatform)
        made.operator.start()
        cluster = Cluster(made.api, NAME).create(numberOfInstances=1, postgresql={"version": "17"})
        cluster.wait_settled(members=1)
        states = ("BackedUp", "Archiving")
        eventually(lambda: all(cluster.condition(one).get("status") == "True" for one in states), "it is backed up")
        yield made


def searches(place: LocalkubePlatform, *words: str) -> int:
    """Run a command, and return how often it has asked a pod for the windows of the archive."""
    log = place.home / "audit.log"
    before = len(log.read_text().splitlines())
    done(place, *words)
    events = map(json.loads, log.read_text().splitlines()[before:])
    commands = [unquote_plus(one["requestURI"]) for one in events if "serviceaccount" not in one["user"]["username"]]
    return sum("/scripts/job.sh" in command or "command=window" in command for command in commands)


def test_a_clone_reads_the_archive_once(place: LocalkubePlatform) -> None:
    assert searches(place, "clone", NAME, "--at", "latest", "--dry-run") == 1


def test_only_the_job_of_a_restore_in_place_searches_for_the_latest_data(place: LocalkubePlatform) -> None:
    cluster = Cluster(place.api, NAME)
    with cluster.connect() as session:
        session.execute("CREATE TABLE last AS SELECT 7")
    assert searches(place, "restore", NAME, "--in-place", "--at", "latest", "--yes") == 0
    assert cluster.ask("TABLE last") == 7
    operations = place.api.get(f"{place.api.root('pgherd.io/v1alpha1')}/postgresoperations")["items"]
    assert [one["spec"]["action"] for one in operations].count("Restore") == 1
    done(place, "restore", NAME, "--confirm", "--yes")


def test_an_upgrade_tries_the_schema_once(place: LocalkubePlatform) -> None:
    done(place, "upgrade", NAME, "--to", "18", "--yes")
    (log,) = place.home.glob("pods/*/postgres/home/postgres/last_upgrade.log")
    assert log.read_text().count("the schema has not changed since it passed") == 1
    assert Cluster(place.api, NAME).ask("SELECT current_setting('server_version_num')::int / 10000") == 18
