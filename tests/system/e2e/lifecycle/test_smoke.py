"""The one cluster of `make test`: it is created, fails over and is restored."""

from __future__ import annotations

import pytest

from tests.support.platform.clusters import SYNCHRONOUS, Cluster, Writer
from tests.support.platform.platforms import eventually, platform
from tests.system.e2e.commands import done

pytestmark = [pytest.mark.smoke, pytest.mark.cluster, pytest.mark.needs("faults")]


@pytest.fixture(scope="module")
def place():
    configuration = {"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}
    with platform(configuration) as made:
        made.operator.start()
        yield made


def test_a_cluster_is_created_fails_over_and_is_restored(place):
    cluster = Cluster(place.api, "acid-smoke").create(patroni=SYNCHRONOUS)
    cluster.wait_healthy()
    eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "there is a backup")

    first = cluster.primary()
    with Writer(cluster) as writer:
        writer.progress()
        with place.staying_dead(first):
            place.kill_pod(first)
            eventually(lambda: cluster.primary() not in ("", first), "the replica is promoted")
            writer.progress()
    assert writer.lost() == set()

    before_the_mistake = cluster.ask("SELECT clock_timestamp()")
    with cluster.connect() as session:
        session.execute("DROP TABLE written")
    done(place, "restore", cluster.name, "--at", before_the_mistake.isoformat(), "--as", "acid-restored", "--yes")
    restored = Cluster(place.api, "acid-restored")
    assert set(restored.ask("SELECT array_agg(number) FROM written")) >= writer.acknowledged
