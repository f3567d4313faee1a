"""Pods on other platforms: with assigned user IDs, beside a mesh's sidecar, and with only IPv6 addresses."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Callable, Iterator
from typing import Any

import psycopg
import pytest

from tests.support.kube.api_client import url_host
from tests.support.platform.clusters import SYNCHRONOUS, Cluster, Writer, example
from tests.support.platform.platforms import Platform, eventually, merged, platform
from tests.support.platform.pod_admission import ASSIGNED_ID, SIDECAR, admission, classic_sidecar, restricted_v2
from tests.support.stores.object_stores import BUCKET, S3_KEYS, Servers
from tests.system.e2e.documented import documented
from tests.system.e2e.dump_jobs import ended, start_job
from tests.system.e2e.pooled_clients import TRANSACTIONS, answer, no_client_notices_a_switchover

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-platforms")]


def pgherd(where: Platform, *words: str) -> str:
    command = [sys.executable, "-m", "pgherd.cli", "--kubeconfig", str(where.kubeconfig), "-n", where.api.namespace]
    done = subprocess.run([*command, *words], capture_output=True, text=True, timeout=240, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def admitted() -> Iterator[Platform]:
    """A namespace that assigns IDs and injects a sidecar, with an archive in S3."""
    options = {
        "kubernetes": {
            **dict.fromkeys(("spilo_runasuser", "spilo_runasgroup", "spilo_fsgroup")),
            "pod_environment_secret": "store",
        },
        "enable_server_certificates": True,
        "aws_or_gcp": {"wal_s3_bucket": BUCKET},
        "logical_backup": {"logical_backup_s3_bucket": BUCKET, "logical_backup_cronjob_environment_secret": "store"},
    }
    with (
        platform(merged(options, documented("OpenShift"))) as made,
        Servers(made.own_address) as servers,
        admission(made, classic_sidecar, restricted_v2),
    ):
        keys = {**S3_KEYS, "AWS_ENDPOINT": servers.variables("s3", "")["AWS_ENDPOINT"]}
        made.api.call("POST", f"{made.core}/secrets", {"metadata": {"name": "store"}, "stringData": keys})
        made.operator.start()
        yield made


@pytest.fixture(scope="module")
def meshed(admitted: Platform) -> Cluster:
    spec = {**example("pooler"), "enableReplicaConnectionPooler": False, "numberOfInstances": 1}
    poolers = {"connectionPooler": {"numberOfInstances": 1}}
    cluster = Cluster(admitted.api, "acid-meshed").create(**spec | poolers, enableLogicalBackup=True)
    cluster.wait_settled(members=1)
    eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "the first base backup exists")
    return cluster


@pytest.mark.needs("nodes")
def test_members_and_poolers_run_with_assigned_ids_beside_a_sidecar(admitted: Platform, meshed: Cluster) -> None:
    eventually(lambda: answer(meshed, "-pooler") == ("app_user", False), "the pooler serves")
    for pod in meshed.children("pods").values():
        assert pod["spec"]["containers"][0]["name"] == SIDECAR
    with meshed.connect() as session:
        session.execute("CREATE TEMPORARY TABLE ids (id bigint); COPY ids FROM PROGRAM 'id -u'")
        assert session.execute("SELECT id FROM ids").fetchone() == (ASSIGNED_ID,)
    assert "starting Patroni" in pgherd(admitted, "logs", meshed.name, "--raw", "--tail", "5000")
    assert "nothing to do" in pgherd(admitted, "plan", meshed.name).lower()


@pytest.mark.needs("nodes")
def test_jobs_end_with_their_own_result_beside_a_sidecar(meshed: Cluster) -> None:
    dump = start_job(meshed, "dump")
    failing = start_job(meshed, "failing", LOGICAL_BACKUP_RESTORE="1", LOGICAL_BACKUP_RESTORE_INTO="absent")
    meshed.change(enableBackupProof=True)
    batch = meshed.api.root("batch/v1")
    (proofs,) = eventually(
        lambda: [job for name, job in meshed.children("cronjobs", "batch/v1").items() if "proof" in name], "it exists"
    )
    meshed.api.call(
        "POST", f"{batch}/jobs", {"metadata": {"name": "proof"}, "spec": proofs["spec"]["jobTemplate"]["spec"]}
    )
    assert [ended(meshed, job) for job in (dump, failing, f"{batch}/jobs/proof")] == ["Complete", "Failed", "Complete"]

    def containers() -> list[Any]:
        pods = meshed.api.get(f"{meshed.core}/pods?labelSelector=job-name")["items"]
        return [status for pod in pods for status in pod["status"].get("containerStatuses", ())]

    eventually(lambda: all("terminated" in status["state"] for status in containers()), "the sidecars have stopped")
    (pod,) = meshed.api.get(f"{meshed.core}/pods?labelSelector=job-name%3Dfailing")["items"]
    assert "has no primary" in meshed.api.stream(
        f"{meshed.core}/pods/{pod['metadata']['name']}/log?container=logical-backup"
    )


@pytest.mark.needs("nodes")
def test_an_archive_is_read_beside_a_sidecar(admitted: Platform, meshed: Cluster) -> None:
    meshed.change(hibernated=True)
    eventually(lambda: not meshed.pods(), "no member runs")
    assert json.loads(pgherd(admitted, "backups", meshed.name, "-o", "json"))["backups"]
    eventually(
        lambda: not admitted.api.get(f"{admitted.core}/pods?labelSelector=application%3Dpgherd")["items"], "gone"
    )


@pytest.mark.needs("ipv6")
@pytest.mark.disruptive
def test_a_cluster_with_only_ipv6_addresses(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    spec = {**example("pooler"), "patroni": SYNCHRONOUS, "connectionPooler": {"numberOfInstances": 1, **TRANSACTIONS}}
    cluster = new_cluster().create(**spec)
    cluster.wait_healthy()
    eventually(lambda: answer(cluster, "-pooler") == ("app_user", False), "the primary's pooler serves")
    eventually(lambda: answer(cluster, "-pooler-repl") == ("app_user", True), "the replicas' pooler serves")
    for name, pod in cluster.children("pods").items():
        (address,) = (entry["ip"] for entry in pod["status"]["podIPs"])
        assert ":" in address
        url = f"http://{url_host(address)}:8080/metrics"
        eventually(lambda url=url: shared.api.pool.request("GET", url).data.startswith(b"pg"), f"{name} serves metrics")
    no_client_notices_a_switchover(cluster)

    printed = pgherd(shared, "connect", cluster.name, "-U", "postgres", "-d", "postgres", "-o", "json")
    uri = json.loads(printed)["strings"]["uri"]
    with psycopg.connect(uri, user="postgres", password=cluster.password("postgres")) as session:
        assert session.execute("SELECT family(inet_client_addr())").fetchone() == (6,)

    cluster.wait_healthy()
    with Writer(cluster) as writer:
        writer.progress()
        primary = cluster.primary()
        with shared.staying_dead(primary):
            shared.kill_pod(primary)
            eventually(lambda: cluster.writable(next(pod for pod in cluster.pods() if pod != primary)), "it fails over")
        writer.progress()
        cluster.wait_healthy()
        assert writer.lost() == set()
