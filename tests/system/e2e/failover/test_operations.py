"""``PostgresOperation`` requests on a real cluster, including the failover of a cluster without a leader."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.support.kube.operation_objects import ask
from tests.support.platform.clusters import Cluster, Writer
from tests.support.platform.platforms import Platform, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e")]

STARTED = "SELECT pg_postmaster_start_time()::text"


def started(cluster: Cluster) -> dict[str, str]:
    """Return the start time of each member's PostgreSQL."""
    return {name: cluster.ask(STARTED, pod["status"]["podIP"]) for name, pod in cluster.pods().items()}


def test_restart_and_rebuild(two: Cluster) -> None:
    before, replica = started(two), two.replicas()[0]
    restarted = ask(two, "Restart", "restart")
    assert restarted["phase"] == "Succeeded", restarted
    assert [step["name"] for step in restarted["steps"]] == [f"restart {replica}", f"restart {two.primary()}"]
    assert all(timestamp != before[name] for name, timestamp in started(two).items())
    rebuilt = ask(two, "Rebuild", "rebuild", member=replica)
    assert rebuilt["message"] == f"{replica} has a new copy and follows the leader"
    two.wait_healthy()


@pytest.mark.disruptive
def test_a_failover_gives_a_leaderless_cluster_a_leader(shared: Platform, two: Cluster) -> None:
    """Patroni is paused, so no member takes over when the primary dies. The chosen member has every acknowledged
    row.
    """
    lost, heir = two.primary(), two.replicas()[0]
    assert ask(two, "Pause", "pause")["phase"] == "Succeeded"
    with Writer(two) as writer:
        writer.progress()
        with shared.staying_dead(lost):
            shared.kill_pod(lost)
            eventually(lambda: "pgherd failover" in two.condition("Ready").get("message", ""), "the way out is named")
            failed_over = ask(two, "Failover", "failover", to=heir)
            assert failed_over["message"] == f"{heir} is the leader"
            writer.progress()
        assert ask(two, "Resume", "resume")["phase"] == "Succeeded"
        two.wait_healthy()
        assert two.primary() == heir
        assert writer.lost() == set()


@pytest.mark.long
def test_move_to_smaller_volumes(two: Cluster) -> None:
    """Each member gets a new claim while a client writes. No acknowledged row is lost."""
    before = claims(two)
    two.change(volume={"size": "900Mi"})
    with Writer(two) as writer:
        writer.progress()
        moved = ask(two, "Move", "move")
        assert moved["phase"] == "Succeeded", moved
        writer.progress()
        assert writer.lost() == set()
    two.wait_healthy()
    after = claims(two)
    assert {size for _, size in after.values()} == {"900Mi"}
    assert not {uid for uid, _ in before.values()} & {uid for uid, _ in after.values()}


def claims(cluster: Cluster) -> dict[str, tuple[str, str]]:
    """Name → uid and size."""
    found = cluster.children("persistentvolumeclaims").items()
    return {name: (one["metadata"]["uid"], one["spec"]["resources"]["requests"]["storage"]) for name, one in found}


@pytest.mark.long
def test_clients_that_will_be_disconnected_are_listed_first(shared: Platform, two: Cluster) -> None:
    where = ["--kubeconfig", str(shared.kubeconfig), "-n", shared.api.namespace]
    command = [sys.executable, "-m", "pgherd.cli", *where, "switchover", two.name, "--dry-run"]
    with two.connect() as session:
        session.execute("BEGIN")
        backend = session.info.backend_pid

        def said() -> str:
            return subprocess.run(command, capture_output=True, text=True, check=True).stderr

        sentence = eventually(lambda: next((line for line in said().splitlines() if f"pid {backend}" in line), ""), "")
    assert sentence.startswith("a transaction of 'postgres' in 'postgres', open for ")
