"""Most or all members are lost. A returning member leads, and no acknowledged row is missing."""

from __future__ import annotations

import signal
from collections.abc import Callable

import pytest

from tests.support.host.system_processes import signal_all
from tests.support.platform.clusters import CONFIRMING, SYNCHRONOUS, Cluster, Writer
from tests.support.platform.platforms import Platform, broken_invariants, eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.needs("processes"),
    pytest.mark.xdist_group("e2e-lost-members"),
]


@pytest.mark.disruptive
def test_all_members_die_and_the_replica_is_back_first(shared: Platform, two: Cluster) -> None:
    lost, heir = two.primary(), two.replicas()[0]
    with Writer(two) as writer:
        writer.progress()
        with shared.staying_dead(lost):
            for pod in (lost, heir):
                shared.kill_pod(pod)
            writer.progress()
            assert two.writable(heir)
        two.wait_healthy()
        assert writer.lost() == set()


def test_two_of_three_are_lost_with_their_volumes(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    """The last copy leads, and the other members are rebuilt from it on new volumes."""
    confirmed = {**SYNCHRONOUS, "synchronous_node_count": 2}
    cluster = new_cluster().create(numberOfInstances=3, patroni=confirmed)
    cluster.wait_settled(members=3)

    def confirm() -> int:
        """Wait for synchronous replicas. No other member may lead without a user's approval."""
        known = cluster.patroni(cluster.primary())
        return sum(member["role"] in CONFIRMING for member in known["members"]) if known else 0

    eventually(lambda: confirm() == 2, "both replicas have every acknowledged row")
    claims = f"{cluster.core}/persistentvolumeclaims"
    with Writer(cluster) as writer:
        writer.progress()
        survivor, *others = cluster.replicas()
        lost = [cluster.primary(), *others]
        volumes = {pod: shared.api.get(f"{claims}/pgdata-{pod}")["metadata"]["uid"] for pod in lost}
        # Stop both first. If the replica were promoted in between, the survivor could not lead without approval.
        signal_all([pid for pod in reversed(lost) for pid in shared.pids(pod)], signal.SIGSTOP)
        for pod in lost:
            shared.api.call("DELETE", f"{claims}/pgdata-{pod}")
            shared.kill_pod(pod)
            shared.api.call("DELETE", f"{cluster.core}/pods/{pod}?gracePeriodSeconds=0")
        writer.progress()
        assert cluster.writable(survivor)
        cluster.wait_settled(members=3)
        for pod, volume in volumes.items():
            assert shared.api.get(f"{claims}/pgdata-{pod}")["metadata"]["uid"] != volume
        assert writer.lost() == set()
    # The test deleted this volume, not the operator.
    assert broken_invariants() == {f"{cluster.name}: the volume of {lost[0]}, which leads, was deleted"}
