"""A higher version in the manifest: the operator upgrades the cluster in place while a client writes."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from pgherd_instance.system.volume import HISTORY
from tests.support.kube.kubectl import Kubectl, kubectl_path
from tests.support.platform.clusters import Cluster, Writer
from tests.support.platform.platforms import Platform, eventually

__all__ = ["kubectl_path"]

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e")]


def test_a_raised_version_upgrades_the_cluster(new_cluster: Callable[[], Cluster]) -> None:
    # On a real cluster the home of a restricted pod cannot be written.
    cluster = new_cluster().create(numberOfInstances=1, postgresql={"version": "17"}, podSecurityRestricted=True)
    cluster.wait_settled(members=1)
    pod = cluster.uids()
    with Writer(cluster) as writer:
        writer.progress()
        cluster.change(postgresql={"version": "18"})
        mark = "last-major-upgrade-success"
        eventually(lambda: mark in cluster.resource["metadata"].get("annotations", {}), "it is upgraded")
        writer.progress()
        assert cluster.ask("SELECT current_setting('server_version_num')::int / 10000") == 18
        assert writer.lost() == set()
    assert cluster.uids() == pod


@pytest.mark.long
@pytest.mark.needs("faults")  # the pods of a real cluster cannot write where their programs are
def test_the_upgrade_script_of_the_zalando_image(
    shared: Platform, new_cluster: Callable[[], Cluster], kubectl_path: Path, tmp_path: Path
) -> None:
    """Uses a stand-in for the script (:mod:`reference_upgrade`): one failure with its reason, then the upgrade."""
    kubectl = Kubectl(kubectl_path, shared.kubeconfig, tmp_path, shared.api.namespace)
    cluster = new_cluster().create(numberOfInstances=1, postgresql={"version": "17"})
    cluster.wait_settled(members=1)
    (pod,) = cluster.pods()
    place = 'cd "$PGHERD_POD_ROOT/scripts" && rm job.sh && mv inplace_upgrade.py engine.py && cat >inplace_upgrade.py'
    script = Path(__file__).parents[3].joinpath("support/platform/reference_upgrade.py").read_text()
    kubectl("exec", "-i", pod, "--", "sh", "-c", place, stdin=script)
    with cluster.connect() as session:
        session.execute("CREATE TABLE held AS SELECT 'now'::regproc AS name")

    def annotations() -> dict[str, str]:
        return dict(cluster.resource["metadata"].get("annotations", {}))

    cluster.change(postgresql={"version": "18"})
    failed = "last-major-upgrade-failure"
    eventually(lambda: failed in annotations(), "the script has refused")
    told = ("get", "events", "--field-selector", f"involvedObject.name={cluster.name},type=Warning")
    eventually(lambda: "reg" in kubectl(*told), "an event says why")
    with cluster.connect() as session:
        session.execute("DROP TABLE held")
    shared.api.merge(cluster.path, {"metadata": {"annotations": {failed: None}}})
    eventually(lambda: "last-major-upgrade-success" in annotations(), "it is upgraded")
    assert cluster.ask("SELECT current_setting('server_version_num')::int / 10000") == 18
    cluster.change(numberOfInstances=2)
    cluster.wait_settled(members=2)


@pytest.mark.long
def test_the_old_version_returns_if_the_new_one_cannot_start(new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(numberOfInstances=1, users={}, databases={}, postgresql={"version": "17"})
    cluster.wait_settled(members=1)
    with cluster.connect() as session:
        # No check notices that the new data directory lacks this folder.
        session.execute("COPY (SELECT WHERE false) TO PROGRAM 'mkdir own'")
    cluster.change(postgresql={"parameters": {"log_directory": "own/log"}})
    cluster.wait_settled(members=1)
    cluster.change(numberOfInstances=2)
    cluster.wait_settled(members=2)
    primary, pods = cluster.primary(), cluster.uids()
    with Writer(cluster) as writer:
        writer.progress()
        cluster.change(postgresql={"version": "18"})
        report = "PostgreSQL 18 does not start, so the cluster returns to 17: could not open log file"
        eventually(lambda: report in cluster.condition("Progressing")["message"], "the status has the reason")
        writer.progress()
        eventually(cluster.replicates, "the replica follows again")
        assert cluster.ask("SHOW server_version").startswith("17")
        assert (cluster.primary(), cluster.uids(), writer.lost()) == (primary, pods, set())

        cluster.change(postgresql={"version": "17", "parameters": None})
        cluster.wait_settled(members=2)
        cluster.change(postgresql={"version": "18"})
        eventually(
            lambda: "last-major-upgrade-success" in cluster.resource["metadata"]["annotations"], "it is upgraded"
        )
        writer.progress()
        assert writer.lost() == set()


@pytest.mark.long
def test_a_logical_upgrade_of_three_strictly_synchronous_members(
    shared: Platform, new_cluster: Callable[[], Cluster]
) -> None:
    server = {"version": "17", "parameters": {"wal_level": "logical"}}
    strict = {"synchronous_mode": True, "synchronous_mode_strict": True}
    cluster = new_cluster().create(numberOfInstances=3, users={}, databases={}, postgresql=server, patroni=strict)
    cluster.wait_settled(members=3)
    pgherd = [sys.executable, "-m", "pgherd.cli", "--kubeconfig", str(shared.kubeconfig), "-n", shared.api.namespace]
    with Writer(cluster) as writer:
        writer.progress()
        subprocess.run([*pgherd, "upgrade", cluster.name, "--to", "18", "--strategy", "logical", "--yes"], check=True)
        writer.progress()
        cluster.wait_settled(members=3)
        subprocess.run([*pgherd, "switchover", cluster.name, "--yes"], check=True)
        writer.progress()
        assert cluster.ask("SHOW server_version").startswith("18")
        assert writer.lost() == set()


@pytest.mark.long
def test_the_only_member_returns_from_a_logical_upgrade(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    server = {"version": "17", "parameters": {"wal_level": "logical"}}
    cluster = new_cluster().create(numberOfInstances=1, users={}, databases={}, postgresql=server)
    cluster.wait_settled(members=1)
    with cluster.connect() as session:
        session.execute("COPY (SELECT WHERE false) TO PROGRAM 'mkdir own'")
    cluster.change(postgresql={"parameters": {"log_directory": "own/log"}})
    cluster.wait_settled(members=1)
    pgherd = [sys.executable, "-m", "pgherd.cli", "--kubeconfig", str(shared.kubeconfig), "-n", shared.api.namespace]
    upgrade = [*pgherd, "upgrade", cluster.name, "--to", "18", "--strategy", "logical", "--yes"]
    with Writer(cluster) as writer:
        writer.progress()
        failure = subprocess.run(upgrade, capture_output=True, text=True, check=False)
        assert "so the cluster returns to 17: could not open log file" in " ".join(failure.stderr.split())
        writer.progress()
        assert cluster.ask("SHOW server_version").startswith("17")
        assert writer.lost() == set()
        assert json.loads(cluster.ask(f"SELECT pg_read_file('{HISTORY}')"))["has_unique_rows"]
        leftovers = "SELECT (SELECT count(*) FROM pg_replication_slots) + (SELECT count(*) FROM pg_publication)"
        eventually(lambda: cluster.ask(leftovers) == 0, "the upgrade's slots and publications are gone")
