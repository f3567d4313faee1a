"""The manual's recipe for backups on a volume that all members mount."""

from __future__ import annotations

import pytest
import yaml

from tests.docs.blocks import blocks
from tests.support.platform.clusters import Cluster
from tests.support.platform.disasters import silence
from tests.support.platform.platforms import eventually, platform
from tests.system.e2e.commands import command, done

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("folders")]


def test_backups_on_a_shared_volume_are_restored_and_outlive_their_cluster():
    changes = yaml.safe_load(next(block.text for block in blocks() if "claimName: shop-archive" in block.text))
    shared = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
    claim = {"metadata": {"name": "shop-archive"}, "spec": shared}
    with platform({}) as place:
        place.operator.start()
        place.api.call("POST", f"{place.core}/persistentvolumeclaims", claim)
        cluster = Cluster(place.api, "acid-shop").create(**changes["spec"])
        cluster.wait_settled()
        eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "it has a backup")
        command(place, "switchover", cluster.name)
        cluster.wait_settled()
        with cluster.connect() as session:
            session.execute("CREATE TABLE kept AS SELECT 7 AS number")
        command(place, "restore", cluster.name, "--at", "latest")
        restored = Cluster(place.api, "acid-shop-then")
        assert restored.ask("SELECT number FROM kept") == 7
        done(place, "delete", restored.name, "--yes")

        done(place, "delete", cluster.name, "--yes")
        eventually(lambda: not any(map(cluster.children, ("persistentvolumeclaims", "pods", "services"))), "it is gone")
        (archive,) = place.home.glob("claims/**/spilo/acid-shop/*/wal")
        silence(archive)
        cluster.create(**changes["spec"])
        cluster.wait_settled()
        assert cluster.ask("SELECT number FROM kept") == 7
