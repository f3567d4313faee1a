"""None of a pooler's 200 clients gets an error while the primary moves.

The clients are ``pgbench`` sessions that stay connected and write in every transaction.
"""

from __future__ import annotations

import os
import re
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import psycopg
import pytest

from pgherd.act.waiting import STOPS_WITHIN
from pgjobs import UPGRADE, Phase, Report, annotation_of
from tests.support.kube.kubectl import Kubectl, kubectl_path
from tests.support.kube.operation_objects import ask, begin, ended
from tests.support.platform.clusters import Cluster, example
from tests.support.platform.platforms import Platform, eventually, platform
from tests.support.servers.postgresql_server import binaries
from tests.system.e2e.commands import done

__all__ = ["kubectl_path"]

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.disruptive,
    pytest.mark.xdist_group("e2e-many-clients"),
    pytest.mark.long,
]

CLIENTS = 200
WRITE = "UPDATE counters SET count = count + 1 WHERE client = :client_id;\n"
PROGRESS = re.compile(r"progress: [\d.]+ s, ([\d.]+) tps, .*?(\d+) failed")


@dataclass(frozen=True)
class Bench:
    """``pgbench`` that runs; ``output`` gets a line each second, and one for each client that fails."""

    process: subprocess.Popen[bytes]
    output: Path

    @property
    def ended(self) -> bool:
        return self.process.poll() is not None

    def seconds(self) -> list[tuple[float, int]]:
        """Transactions and failures of each second."""
        return [(float(tps), int(failed)) for tps, failed in PROGRESS.findall(self.output.read_text())]

    def goes_on(self) -> None:
        """Wait for three more seconds with transactions."""
        before = len(self.seconds())
        eventually(lambda: self.ended or sum(tps > 0 for tps, _ in self.seconds()[before:]) >= 3, "transactions go on")
        assert not self.ended, self.errors()

    def errors(self) -> list[str]:
        """Return the output other than progress reports."""
        lines = self.output.read_text().splitlines()
        unusual = [line for line in lines if line and not PROGRESS.match(line) and not line.startswith("pgbench (")]
        return unusual + [f"{failed} failed" for _, failed in self.seconds() if failed]


@contextmanager
def bench(cluster: Cluster, folder: Path, *options: str, clients: int = CLIENTS) -> Iterator[Bench]:
    """Each client begins two transactions a second."""
    script, output = folder / "write.sql", folder / "pgbench.log"
    script.write_text(WRITE)
    arguments = ["-n", "-c", str(clients), "-j", "2", "-T", "100000", "-P", "1", "-R", str(2 * clients), *options]
    environment = {
        **os.environ,
        "PGHOST": cluster.service_address("-pooler"),
        "PGUSER": "app_user",
        "PGPASSWORD": cluster.password("app_user"),
        "PGDATABASE": "app",
        "PGSSLMODE": "require",
    }
    with output.open("wb") as file:
        process = subprocess.Popen(
            [binaries(18) / "bin/pgbench", *arguments, "-f", script], env=environment, stdout=file, stderr=file
        )
        try:
            yield Bench(process, output)
        finally:
            process.kill()
            process.wait()


@pytest.fixture
def cluster(new_cluster: Callable[[], Cluster]) -> Cluster:
    return with_counters(new_cluster())


def with_counters(cluster: Cluster, **spec: object) -> Cluster:
    """Create a cluster with a pooler in transaction mode, and one row for each client."""
    cluster.create(
        **example("pooler") | {"enableReplicaConnectionPooler": False} | spec, connectionPooler={"mode": "transaction"}
    )
    cluster.wait_settled(members=2)
    eventually(lambda: cluster.ask("SELECT 1", cluster.service_address("-pooler"), user="app_user"), "it lets in")
    with cluster.connect(database="app") as session:
        session.execute("CREATE TABLE counters (client int PRIMARY KEY, count bigint NOT NULL DEFAULT 0)")
        session.execute(f"INSERT INTO counters SELECT generate_series(0, {CLIENTS - 1})")
        session.execute("GRANT SELECT, UPDATE ON counters TO app_user")
    return cluster


def test_no_client_notices_a_switchover_or_a_rolling_update(cluster: Cluster, tmp_path: Path) -> None:
    with bench(cluster, tmp_path) as clients:
        clients.goes_on()
        assert ask(cluster, "Switchover", "unnoticed")["phase"] == "Succeeded"
        clients.goes_on()
        cluster.change(env=[{"name": "COLOUR", "value": "blue"}])
        eventually(lambda: not cluster.settled(), "the rolling update begins")
        cluster.wait_settled(members=2)
        clients.goes_on()
        assert clients.errors() == []


def test_no_client_notices_a_new_major_version_or_the_rollback(
    new_cluster: Callable[[], Cluster], tmp_path: Path
) -> None:
    """First the new version follows the running one. Then the previous version follows the new one."""
    postgresql = {"version": "17", "parameters": {"wal_level": "logical"}}
    cluster = with_counters(new_cluster(), postgresql=postgresql)
    with bench(cluster, tmp_path) as clients:
        clients.goes_on()
        begin(cluster, "Upgrade", "follows-first", to="18", strategy="logical")
        cluster.change(postgresql={**postgresql, "version": "18"})
        assert ended(cluster, "follows-first")["phase"] == "Succeeded"
        assert cluster.ask("SELECT current_setting('server_version_num')::int / 10000") == 18
        clients.goes_on()
        cluster.wait_settled(members=2)
        begin(cluster, "Revert", "and-back")
        assert ended(cluster, "and-back")["phase"] == "Succeeded"
        assert cluster.ask("SELECT current_setting('server_version_num')::int / 10000") == 17
        clients.goes_on()
        assert clients.errors() == []


def test_clients_wait_while_the_data_is_swapped(new_cluster: Callable[[], Cluster], tmp_path: Path) -> None:
    """Covers an upgrade in place, a rollback to the data that a replica kept, and a new pod for the only member."""
    cluster = with_counters(new_cluster(), postgresql={"version": "17"})
    with bench(cluster, tmp_path, clients=20) as clients:
        clients.goes_on()
        cluster.change(postgresql={"version": "18"})
        eventually(
            lambda: "last-major-upgrade-success" in cluster.resource["metadata"].get("annotations", {}), "it has it"
        )
        assert cluster.ask("SELECT current_setting('server_version_num')::int / 10000") == 18
        cluster.wait_settled(members=2)
        clients.goes_on()
        assert ask(cluster, "Revert", "and-back")["phase"] == "Succeeded"
        cluster.change(postgresql={"version": "17"})
        cluster.wait_settled(members=2)
        clients.goes_on()
        assert ask(cluster, "Confirm", "for-good")["phase"] == "Succeeded"
        cluster.change(numberOfInstances=1)
        cluster.wait_settled(members=1)
        cluster.change(env=[{"name": "COLOUR", "value": "blue"}])
        eventually(lambda: not cluster.settled(), "the only member gets a new pod")
        cluster.wait_settled(members=1)
        clients.goes_on()
        assert clients.errors() == []


def delay_checkpoints(cluster: Cluster) -> None:
    """Suspend the checkpointer for longer than a stop without a checkpoint may take."""
    pid = cluster.ask("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")
    program = f'kill -STOP {pid}; setsid sh -c "sleep {2 * STOPS_WITHIN}; kill -CONT {pid}" &'
    with cluster.connect() as session:
        session.execute(f"COPY (SELECT WHERE false) TO PROGRAM '{program}'")


def test_no_client_reaches_the_old_server_during_a_slow_last_checkpoint(new_cluster):
    """That server accepts writes until its shutdown, which aborts every open transaction."""
    cluster = with_counters(new_cluster(), postgresql={"version": "17"})
    primary = cluster.primary()

    def waits_for_poolers():
        report = Report.parse(cluster.pods()[primary]["metadata"]["annotations"].get(annotation_of(UPGRADE), ""))
        return report is not None and report.phase is Phase.STOP

    with cluster.connect(cluster.service_address("-pooler"), user="app_user", database="app") as session:
        # The pooler waits for this transaction, which leaves time to delay the checkpoint.
        with session.transaction():
            cluster.change(postgresql={"version": "18"})
            eventually(waits_for_poolers, "the upgrade is prepared")
            delay_checkpoints(cluster)
        no_sessions = "SELECT count(*) = 0 FROM pg_stat_activity WHERE usename = 'app_user'"
        eventually(lambda: cluster.ask(no_sessions), "the pooler has paused")
        assert session.execute("SELECT current_setting('server_version_num')::int / 10000").fetchone() == (18,)


@pytest.mark.needs("folders")
def test_clients_wait_for_a_restore_in_place_and_a_restart(tmp_path: Path) -> None:
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as place:
        place.operator.start()
        cluster = with_counters(Cluster(place.api, "acid-restored"))
        eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "there is a backup")
        with bench(cluster, tmp_path, clients=20) as clients:
            clients.goes_on()
            target = cluster.ask("SELECT now()").isoformat()
            clients.goes_on()
            for words in (("--in-place", "--at", target), ("--back",)):
                done(place, "restore", cluster.name, *words, "--yes")
                cluster.wait_settled(members=2)
                clients.goes_on()
            done(place, "restart", cluster.name, "--yes")
            clients.goes_on()
            assert clients.errors() == []


def test_clients_wait_for_a_cluster_that_wakes_up(cluster: Cluster) -> None:
    cluster.change(hibernated=True)
    eventually(lambda: not cluster.children("pods"), "all pods are gone")
    address = cluster.service_address("-pooler")
    cluster.change(hibernated=False)
    cluster.wait_routed("-pooler")
    with psycopg.connect(host=address, user="app_user", password=cluster.password("app_user"), dbname="app") as session:
        assert session.execute("UPDATE counters SET count = 1").rowcount == CLIENTS


def test_no_client_notices_a_move_to_smaller_volumes(new_cluster: Callable[[], Cluster], tmp_path: Path) -> None:
    cluster = with_counters(new_cluster(), volume={"size": "2Gi"})
    with bench(cluster, tmp_path) as clients:
        clients.goes_on()
        cluster.change(volume={"size": "1Gi"})
        assert ask(cluster, "Move", "to-smaller-ones")["phase"] == "Succeeded"
        clients.goes_on()
        claims = cluster.children("persistentvolumeclaims").values()
        assert {claim["spec"]["resources"]["requests"]["storage"] for claim in claims} == {"1Gi"}
        assert clients.errors() == []


@pytest.mark.needs("nodes", "outages")
def test_no_client_notices_that_the_nodes_are_drained_one_by_one(
    shared: Platform, cluster: Cluster, kubectl_path: Path, tmp_path: Path
) -> None:
    """Clients reconnect for each transaction, like a pool with short-lived sessions."""
    kubectl = Kubectl(kubectl_path, shared.kubeconfig, tmp_path, shared.api.namespace)
    nodes = [node["metadata"]["name"] for node in shared.api.get("/api/v1/nodes")["items"]]
    with bench(cluster, tmp_path, "-C", clients=20) as clients:
        for node in nodes:
            clients.goes_on()
            chosen = f"--pod-selector=cluster-name={cluster.name}"
            try:
                said = kubectl("drain", node, chosen, "--delete-emptydir-data", "--timeout=240s")
            finally:
                kubectl("uncordon", node)
            assert "drained" in said
            cluster.wait_settled(members=2)
        clients.goes_on()
        assert clients.errors() == []
