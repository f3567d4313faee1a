"""Commands work on a pod that has only Spilo's programs, or name the alternative."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest

from pgherd.act.spilo import AS_POSTGRES, BACK_UP
from pgherd.facts.volumes.volume_layout import VolumeLayout
from tests.support.kube.kubectl import Kubectl, kubectl_path
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import eventually, platform
from tests.support.servers.spilo import REMOVE_OWN_PROGRAMS
from tests.system.e2e.commands import done

__all__ = ["kubectl_path"]
pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("processes", "folders")]


def test_a_cluster_is_previewed_and_restored(kubectl_path: Path, tmp_path: Path) -> None:
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as place:
        place.operator.start()
        key = {"name": "WALG_LIBSODIUM_KEY", "value": "a key that is long enough for libsodium"}
        source = Cluster(place.api, "acid-source").create(numberOfInstances=1, env=[key])
        copy = Cluster(place.api, "acid-copy")
        source.wait_settled(members=1)
        eventually(lambda: source.condition("BackedUp").get("status") == "True", "a backup exists")
        kubectl = Kubectl(kubectl_path, place.kubeconfig, tmp_path, place.api.namespace)
        kubectl("exec", f"{source.name}-0", "--", "sh", "-c", REMOVE_OWN_PROGRAMS)
        with source.connect() as session:
            session.execute("CREATE EXTENSION hstore; CREATE TABLE orders (id text PRIMARY KEY)")
            session.execute("INSERT INTO orders VALUES ('42')")
        assert "any point in time from" not in done(place, "backups", source.name), "WAL-G knows no windows"
        assert "hstore, the locale" in done(place, "plan", "-A")
        assert "LOG:  " in done(place, "logs", source.name, "--postgres")
        backup = AS_POSTGRES.format(script=shlex.quote(f'request=1 data="{VolumeLayout.DATA_IN_SHELL}"{BACK_UP}'))
        eventually(lambda: "complete" in kubectl("exec", f"{source.name}-0", "--", "sh", "-c", backup), "WAL-G ends")
        done(place, "restore", source.name, "--as", copy.name, "--at", "latest", "--yes")
        copy.wait_settled(members=1)
        assert copy.ask("TABLE orders") == "42"
        assert copy.ask("SHOW max_logical_replication_workers") == "0"
        assert {"name": "CLONE_WALG_LIBSODIUM_KEY", "value": "$(WALG_LIBSODIUM_KEY)"} in copy.resource["spec"]["env"]
