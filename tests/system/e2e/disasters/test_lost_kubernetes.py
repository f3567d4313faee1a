"""All pods die under load and their volumes are lost. A new cluster gets the rows that the archive had announced."""

from __future__ import annotations

import contextlib
import json
import logging
from datetime import datetime, timedelta

import pytest

from tests.support.platform.clusters import SYNCHRONOUS, Cluster, Writer
from tests.support.platform.platforms import eventually, kill_at_once, platform
from tests.system.e2e.commands import done

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("folders", "processes")]
logger = logging.getLogger(__name__)

TABLE = "CREATE TABLE written (number bigint PRIMARY KEY, at timestamptz DEFAULT clock_timestamp())"


@pytest.mark.parametrize("fails_over", [False, True], ids=["steady", "after a failover"])
def test_the_rows_of_an_incomplete_wal_file_survive(fails_over):
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as place:
        place.operator.start()
        cluster = Cluster(place.api, "acid-lost").create(patroni=SYNCHRONOUS)

        def restorable_until() -> datetime:
            windows = json.loads(done(place, "backups", cluster.name, "-o", "json"))["restorable"]
            return datetime.fromisoformat(windows[-1]["end"]) if windows else datetime.fromisoformat("2000-01-01T00Z")

        cluster.wait_healthy()
        eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "it has a backup")
        with cluster.connect() as session:
            session.execute(TABLE)
        with contextlib.ExitStack() as dead:
            with Writer(cluster) as writer:
                writer.progress()
                if fails_over:
                    dead.enter_context(place.staying_dead(first := cluster.primary()))
                    place.kill_pod(first)
                    eventually(lambda: cluster.primary() not in ("", first), "the replica leads")
                    writer.progress()
                wanted, at = set(writer.acknowledged), cluster.ask("SELECT clock_timestamp()")
                eventually(lambda: restorable_until() > at + timedelta(seconds=1), "these rows are restorable")
                for pod in cluster.pods():
                    dead.enter_context(place.staying_dead(pod))
                killed = cluster.ask("SELECT clock_timestamp()")
                kill_at_once([pid for pod in cluster.pods() for pid in place.pids(pod)])
            done(place, "delete", cluster.name, "--yes")
            eventually(lambda: not cluster.children("persistentvolumeclaims"), "the volumes are gone")

        advice = done(place, "backups", cluster.name, "--deleted").partition("the latest data: pgherd ")[2]
        done(place, *advice.splitlines()[0].split(), "--as", "acid-found", "--yes")
        restored = Cluster(place.api, "acid-found")
        restored.wait_settled(members=1)
        found = set(restored.ask("SELECT array_agg(number) FROM written"))
        lost = writer.acknowledged - found
        assert found >= wanted
        assert all(number > max(found) for number in lost), "only the newest rows are missing"
        seconds = (killed - restored.ask("SELECT max(at) FROM written")).total_seconds()
        logger.info("lost %d of %d acknowledged rows, the last %.1f s", len(lost), len(writer.acknowledged), seconds)
