"""The logical backup job on localkube writes a dump that can be restored."""

from __future__ import annotations

import gzip
import hashlib
import json
import subprocess
import sys
from collections.abc import Callable

import psycopg
import pytest

from tests.support.platform.clusters import Cluster, example
from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import Platform, eventually
from tests.support.servers.postgresql_server import Server, binaries, running_server
from tests.support.stores.google_storage import BUCKET, google_storage
from tests.system.e2e.dump_jobs import ended, log, start_job

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-poolers"), pytest.mark.needs("folders")]

BY_PROGRAM = """
CREATE EXTENSION IF NOT EXISTS file_fdw; CREATE SERVER programs FOREIGN DATA WRAPPER file_fdw;
CREATE FOREIGN TABLE telling (n int) SERVER programs OPTIONS (program 'echo 1');
CREATE MATERIALIZED VIEW told AS TABLE telling"""


def test_a_dump_can_be_restored(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    assert isinstance(shared, LocalkubePlatform)
    # Pods of the replica pooler have the replica label but are not members.
    # The CronJob that verifies base backups sorts before the one that writes dumps.
    cluster = new_cluster().create(**example("complete"), enableBackupProof=True)
    cluster.wait_settled(members=2)
    assert cluster.condition("ConfigurationValid")["reason"] == "Valid"
    with cluster.connect(database="app") as session:
        session.execute("CREATE TABLE kept AS SELECT generate_series(1, 1000) AS number")
    (replica,) = cluster.replicas()
    address = cluster.pods()[replica]["status"]["podIP"]
    eventually(
        lambda: cluster.ask("SELECT to_regclass('kept') IS NOT NULL", address, database="app"), "the replica has it"
    )
    job = start_job(cluster, f"{cluster.name}-dump")
    assert ended(cluster, job) == "Complete", log(cluster, job)
    uid = cluster.resource["metadata"]["uid"]
    place = f"spilo/{cluster.name}/{uid}/logical_backups"
    (dump,) = (shared.home / "backups" / place).glob("*.sql.gz")
    assert dump.stat().st_mode & 0o077 == 0
    with running_server(18, login="trust") as server:
        restore(server, gzip.decompress(dump.read_bytes()))
        with psycopg.connect(host=server.host, port=server.port, user="app_user", dbname="app") as session:
            assert session.execute("SELECT current_user::text").fetchone() == ("app_user",)
        with psycopg.connect(host=server.host, port=server.port, user="postgres", dbname="app") as session:
            assert session.execute("SELECT count(*) FROM kept").fetchone() == (1000,)

    # Dump each database separately, and restore into the cluster that lost a table.
    with cluster.connect(database="app") as session:
        session.execute(BY_PROGRAM)
    eventually(
        lambda: cluster.ask("SELECT to_regclass('told') IS NOT NULL", address, database="app"), "it has the view"
    )
    job = start_job(cluster, f"{cluster.name}-databases", LOGICAL_BACKUP_FORMAT="databases")
    assert ended(cluster, job) == "Complete", log(cluster, job)
    with cluster.connect(database="app") as session:
        session.execute("DROP TABLE kept")
    into = {"LOGICAL_BACKUP_RESTORE": "latest", "LOGICAL_BACKUP_RESTORE_INTO": cluster.name}
    job = start_job(cluster, f"{cluster.name}-restore", **into)
    assert ended(cluster, job) == "Complete", log(cluster, job)
    assert cluster.ask("SELECT count(*) FROM kept", database="app") == 1000

    copy = new_cluster()
    command = [sys.executable, "-m", "pgherd.cli", "--kubeconfig", str(shared.kubeconfig), "-n", shared.api.namespace]
    command += ["restore", cluster.name, "--from-dump", "latest", "--as", copy.name, "--yes"]
    made = subprocess.run(command, capture_output=True, text=True, check=False)
    assert made.returncode == 0, made.stderr
    assert "the dump is restored" in made.stdout
    assert "materialized view public.told in database app is empty" in " ".join(made.stderr.split())
    assert cluster.ask("TABLE told", database="app") == 1
    assert copy.ask("SELECT count(*) FROM kept", database="app") == 1000

    with google_storage() as storage:
        bucket = {"LOGICAL_BACKUP_PROVIDER": "gcs", "LOGICAL_BACKUP_S3_BUCKET": BUCKET, "GCS_ENDPOINT": storage.address}
        job = start_job(cluster, f"{cluster.name}-upload", **bucket)
        assert ended(cluster, job) == "Complete", log(cluster, job)
        stored = {name.rpartition("/")[2].partition(".")[2]: content for name, content in storage.objects.items()}
        assert all(name.startswith(f"{place}/") for name in storage.objects)
        assert b"CREATE TABLE public.kept" in gzip.decompress(stored["sql.gz"])
        assert json.loads(stored["json"])["sha256"] == hashlib.sha256(stored["sql.gz"]).hexdigest()


def restore(server: Server, dump: bytes) -> None:
    """Restore as the pg_dumpall documentation describes. The error that the superuser exists is harmless."""
    psql = [str(binaries(18) / "bin/psql"), "--host", server.host, "--port", str(server.port), "--username", "postgres"]
    subprocess.run([*psql, "--quiet", "--file=-", "postgres"], input=dump, check=True, capture_output=True)
