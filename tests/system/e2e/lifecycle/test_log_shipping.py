"""``log_s3_bucket`` as the manual describes it: a member ships its own log, and the status shows a failure."""

from __future__ import annotations

import csv
import gzip
import io

import pytest

from pgarchive.store import open_store
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import eventually, platform
from tests.support.stores.object_stores import BUCKET, Servers
from tests.system.e2e.documented import documented

pytestmark = [pytest.mark.cluster, pytest.mark.long]

YESTERDAY = "COPY (SELECT 1 WHERE false) TO PROGRAM 'sed -i \"1s/^..../2020/\" $(ls -t ../pg_log/*.csv | head -1)'"
"""Makes the present log file begin on an earlier day. PostgreSQL continues in a file without a name."""


def test_a_log_is_shipped_after_the_credentials_are_corrected() -> None:
    options = documented("Log shipping")
    options["aws_or_gcp"]["log_s3_bucket"] = BUCKET
    with platform(options) as made, Servers(made.own_address) as servers:
        store = servers.variables("s3", "spilo")
        keys = {name: value for name, value in store.items() if name.startswith("AWS_")}
        name = options["kubernetes"]["pod_environment_secret"]
        wrong = {**keys, "AWS_SECRET_ACCESS_KEY": "incorrect", "LOG_SHIP_SCHEDULE": "*/5 * * * * *"}
        made.api.call("POST", f"{made.core}/secrets", {"metadata": {"name": name}, "stringData": wrong})
        made.operator.start()
        cluster = Cluster(made.api, "acid-logged").create(numberOfInstances=1)
        cluster.wait_settled(members=1)
        eventually(lambda: cluster.condition("LogsShipped").get("message") == "no log is due yet", "it has run")
        with cluster.connect() as session:
            session.execute("CREATE TABLE logged ()")
            eventually(
                lambda: "TABLE logged" in cluster.ask("SELECT pg_read_file(pg_current_logfile('csvlog'))"), "logged"
            )
            session.execute(YESTERDAY)
        eventually(lambda: "wait on the volume" in cluster.condition("LogsShipped")["message"], "the failure shows")
        assert cluster.condition("LogsShipped")["status"] == "False"
        assert "incorrect" not in cluster.condition("LogsShipped")["message"]

        made.api.merge(f"{made.core}/secrets/{name}", {"stringData": keys})
        made.api.call("DELETE", f"{made.core}/pods/{cluster.name}-0")
        shipped = open_store(store)
        (one,) = eventually(lambda: list(shipped.tree("")), "the new pod ships the log")
        place = f"{cluster.name}/{cluster.resource['metadata']['uid']}/log/{cluster.name}-0"
        assert one.name.startswith(f"{place}/2020-")
        text = gzip.decompress(b"".join(shipped.read(one.name))).decode()
        assert [row[13] for row in csv.reader(io.StringIO(text))].count("statement: CREATE TABLE logged ()") == 1
        eventually(lambda: "wait on" not in cluster.condition("LogsShipped").get("message", "wait on"), "it recovers")
