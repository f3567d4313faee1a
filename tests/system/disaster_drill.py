"""``make test-disaster``: the production example loses its whole Kubernetes under writes, after each of two rollouts.

Only the bucket survives. Each new Kubernetes gets the operator and the same files. This is no pytest test, because it
deletes the network in which those run. It prints the commands and the output of ``docs/disaster.md``.

With the argument ``copy``, the example has a second store of another kind, and the first bucket is emptied too.
"""

from __future__ import annotations

import shutil
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from pgarchive.store import open_store
from tests.support.kube.api_client import eventually
from tests.support.platform.clusters import Cluster, TimedRows, Writer
from tests.support.platform.disasters import MOST_LOST_WITH_COPY
from tests.support.platform.production_site import BUCKET, NAME, PORT, STATE, Relay, kubernetes, say, show, site
from tests.support.stores.object_stores import Servers

HOME = STATE / "disaster"
"""Each Kubernetes has its own folder in this one."""
DISASTERS, ROWS, MOST_LOST = 2, 1000, 10.0


def roll(cluster: Cluster) -> None:
    """Replace all pods, and complete a WAL file. The recovery must then follow a promotion since the backup."""
    pods, timeline = set(cluster.uids().values()), cluster.timeline()
    cluster.change(env=[{"name": "TZ", "value": "UTC"}])
    for left in reversed(range(len(pods))):
        eventually(lambda most=left: len(pods.intersection(cluster.uids().values())) <= most, "a pod is replaced")
    cluster.wait_settled(members=len(pods))
    assert cluster.timeline() > timeline
    cluster.ask("SELECT pg_switch_wal()")
    say("a rolling update has replaced all pods")


def cut_power() -> None:
    """Kill both nodes at once. The control plane can be stopped only from outside its network."""
    with ThreadPoolExecutor() as threads:
        list(threads.map(lambda node: kubernetes("node", node, "off"), ("node-1", "node-2")))


def check(cluster: Cluster, acknowledged: TimedRows, earlier: set[int], most_lost: float) -> set[int]:
    """Return the recovered rows. ``earlier`` are those that the previous recovery had."""
    found = set(cluster.ask("SELECT array_agg(number) FROM written"))
    lost, seconds = acknowledged - found, acknowledged.seconds_lost(found)
    say(f"missing: {len(lost)} of {len(acknowledged)} acknowledged commits, the last {seconds:.1f} s")
    assert found >= earlier
    assert seconds <= most_lost
    assert cluster.ask("SELECT true", user="shop_owner_user", database="shop"), "the new password works"
    return found


def main(*, with_copy: bool) -> None:
    acknowledged, found = TimedRows(), set()
    with Servers(s3_bucket=BUCKET) as servers:
        relay = Relay(servers.variables("s3", "")["AWS_ENDPOINT"])
        bucket = open_store(servers.variables("s3", "spilo"))
        copy = Relay(servers.variables("azure", "")["AZURE_STORAGE_ENDPOINT"], PORT + 1) if with_copy else None
        for number in range(DISASTERS + 1):
            if copy:
                bucket.delete([stored.name for stored in bucket.tree("")])
            with site(HOME / str(number), relay, copy=copy) as cluster:
                cluster.wait_settled(members=3)
                eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "it has a backup")
                if copy:
                    eventually(lambda: "The copy reaches" in cluster.condition("BackedUp")["message"], "it has a copy")
                    show("backups", NAME)
                show("status", NAME)
                if number:
                    found = check(cluster, acknowledged, found, MOST_LOST_WITH_COPY if copy else MOST_LOST)
                if number < DISASTERS:
                    acknowledged = TimedRows()
                    with Writer(cluster, acknowledged=acknowledged) as writer:
                        roll(cluster)
                        writer.progress(ROWS)
                        say(f"both nodes lose their power at {time.strftime('%FT%TZ', time.gmtime())}")
                        cut_power()
    say("passed; deleting the folders")
    shutil.rmtree(HOME)


if __name__ == "__main__":
    main(with_copy=sys.argv[1:] == ["copy"])
