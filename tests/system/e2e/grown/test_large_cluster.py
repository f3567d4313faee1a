"""A cluster with ten times as much data as memory, whose backups take longer than their schedule allows."""

from __future__ import annotations

from itertools import pairwise

import pytest

from pgarchive.archive import backups, open_archive
from pgarchive.names import BACKUP_DIRECTORY
from tests.support.host import control_groups
from tests.support.platform.clusters import Cluster, Writer
from tests.support.platform.platforms import eventually
from tests.support.platform.slow_site import MEMORY, grow, slow_site, wait_archived
from tests.system.e2e.commands import command

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.needs("processes", "folders"),
    pytest.mark.skipif(not control_groups.are_available(), reason="needs root and cgroups version 1"),
    pytest.mark.timeout(1800),
]

SIZE = 10 * MEMORY
DISK_RATE = SIZE // 65
"""A backup takes more than a minute."""
PATIENCE = 600


def test_slow_backups_survive_their_schedule_and_an_eviction_and_recover_the_cluster():
    with slow_site() as site:
        spec = site.spec(schedule="* * * * *", retain=1)
        cluster = Cluster(site.place.api, "acid-large").create(**spec)
        cluster.wait_settled(members=2)
        archive = open_archive(site.archive_of(cluster))
        rows = grow(cluster, SIZE, fillfactor=10)
        site.slow_down(pods=2, disk_rate=DISK_RATE)

        def running():
            begun = archive.store.listing(BACKUP_DIRECTORY).directories
            return {one.rpartition("/")[2] for one in begun} - {one.name for one in backups(archive)}

        def next_backup():
            count = len(backups(archive))
            return eventually(lambda: backups(archive)[count:], "another backup is complete", PATIENCE)[0]

        with Writer(cluster) as writer:
            eventually(running, "a backup runs", PATIENCE)
            site.place.api.call("DELETE", f"{cluster.core}/pods/{cluster.replicas()[0]}")
            next_backup()
            before = site.bytes_read()
            last = next_backup()
            assert site.bytes_read() - before < 1.2 * last.uncompressed_size
        assert (last.uncompressed_size > SIZE, last.corrupt_pages, last.unchecked) == (True, (), "")
        assert all(earlier.finished <= later.started for earlier, later in pairwise(backups(archive)))
        assert cluster.condition("BackedUp")["status"] == "True"

        wait_archived(cluster)
        command(site.place, "delete", cluster.name)
        eventually(lambda: not cluster.children("persistentvolumeclaims"), "its volumes are gone")
        cluster.create(**spec)
        eventually(lambda: cluster.condition("Ready").get("status") == "True", "it has recovered", PATIENCE)
        site.slow_down(pods=2, disk_rate=0)
        assert (writer.lost(), cluster.ask("SELECT count(*) FROM orders")) == (set(), rows)
