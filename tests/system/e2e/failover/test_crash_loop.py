"""A replica whose damaged data stops its container is rebuilt, also while a hibernation waits for it."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.support.kube.operation_objects import ask
from tests.support.platform.clusters import Cluster, Writer
from tests.support.platform.platforms import Platform, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.xdist_group("e2e")]


def test_a_rebuild_ends_the_crash_loop_that_holds_a_hibernation_back(
    shared: Platform, new_cluster: Callable[[], Cluster]
) -> None:
    cluster = new_cluster().create(numberOfInstances=2)
    cluster.wait_settled(2)
    zero, one = sorted(cluster.pods())
    assert ask(cluster, "Switchover", "switchover", to=one)["phase"] == "Succeeded"
    cluster.wait_settled(2)
    with Writer(cluster) as writer:
        writer.progress()

    (shared.volume(zero) / "pgroot/data/PG_VERSION").write_text("damaged\n")
    shared.api.call("DELETE", f"{cluster.core}/pods/{zero}")
    eventually(lambda: "CrashLoopBackOff" in str(cluster.pods().get(zero)), "the replica is in a crash loop")

    cluster.change(hibernated=True)
    cure = f"pgherd rebuild {cluster.name} 0"
    eventually(lambda: cure in cluster.condition("Progressing").get("message", ""), "the hibernation names its cure")
    ready = cluster.condition("Ready")
    assert (ready["status"], ready["message"]) == ("True", f"{one} accepts writes")

    rebuilt = ask(cluster, "Rebuild", "rebuild", member=zero)
    assert rebuilt["message"] == f"{zero} has a new copy and follows the leader"
    assert [step["name"] for step in rebuilt["steps"]][-1] == "new volume"
    eventually(lambda: not cluster.pods(), "the cluster hibernates")
    eventually(lambda: "is hibernated" in cluster.condition("Ready")["message"], "the status says so")

    cluster.change(hibernated=False)
    cluster.wait_settled(2)
    assert cluster.primary() == zero
    assert not writer.lost()
