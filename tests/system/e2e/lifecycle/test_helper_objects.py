"""Helper objects that another image created, or that a user changed, never stop a restore."""

from __future__ import annotations

from datetime import timedelta
from pathlib import Path

import pytest

from tests.support.kube.kubectl import Kubectl, kubectl_path
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import eventually, platform
from tests.system.e2e.commands import done, pgherd

__all__ = ["kubectl_path"]
pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("processes")]

CHANGES = """
DROP FUNCTION user_management.drop_role(text), user_management.drop_role(name);
CREATE FUNCTION user_management.drop_role(username text) RETURNS void LANGUAGE sql AS '';
ALTER VIEW metric_helpers.table_bloat RENAME t_real_size TO size;
CREATE VIEW report AS SELECT size FROM metric_helpers.table_bloat;
CREATE TABLE orders AS SELECT 42 AS id;
"""


def test_the_copy_runs_and_names_the_helper_that_stays(kubectl_path: Path, tmp_path: Path) -> None:
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as place:
        place.operator.start()
        source, copy = Cluster(place.api, "acid-source").create(numberOfInstances=1), Cluster(place.api, "acid-copy")
        source.wait_settled(members=1)
        eventually(lambda: "any point in time from" in pgherd(place, "backups", source.name).stdout, "a backup exists")
        with source.connect() as session:
            session.execute(CHANGES)
        at = source.ask("SELECT clock_timestamp()") + timedelta(seconds=1)
        eventually(lambda: source.ask("SELECT clock_timestamp()") > at, "that time has passed")
        done(place, "restore", source.name, "--as", copy.name, "--at", at.isoformat(), "--yes")
        copy.wait_settled(members=1)
        assert copy.ask("TABLE orders") == 42

        def warnings() -> str:
            return copy.condition("ConfigurationValid").get("message", "")

        eventually(lambda: "view public.report depends on" in warnings(), "the status names the user's view")
        cure = f"exec {copy.name}-0 -c postgres -- /scripts/post_init.sh zalandos postgres"
        assert cure in warnings()
        with copy.connect() as session:
            session.execute("DROP VIEW report")
        Kubectl(kubectl_path, place.kubeconfig, tmp_path, place.api.namespace)(*cure.split())
        eventually(lambda: "helper objects" not in warnings(), "the warning is gone")
