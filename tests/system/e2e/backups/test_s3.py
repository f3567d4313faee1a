"""``examples/s3.yaml`` with an S3 store over TLS: archiving, verification, a dropped table and dumps."""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Iterator
from datetime import UTC
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.support.kube.api_client import eventually
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, platform
from tests.support.stores.object_stores import BUCKET, S3_KEYS, Servers
from tests.system.e2e.dump_jobs import ended, log, start_job

pytestmark = [pytest.mark.cluster, pytest.mark.long]

EXAMPLE = Path(__file__).resolve().parents[4] / "examples/s3.yaml"
VALUES = EXAMPLE.parent / "values/s3.yaml"


@pytest.fixture
def store() -> Iterator[Platform]:
    """A platform whose clusters are archived as the example says; proofs come each minute."""
    with platform({"kubernetes": {"enable_finalizers": True}}) as made, Servers(made.own_address) as servers:
        where = servers.variables("s3-tls", "")
        authority, keys = yaml.safe_load_all(EXAMPLE.read_text())
        authority["stringData"]["ca.crt"] = servers.authority.read_text()
        keys["stringData"] |= {**S3_KEYS, "AWS_ENDPOINT": where["AWS_ENDPOINT"]}
        for secret in (authority, keys):
            made.api.call("POST", f"{made.core}/secrets", secret)
        made.operator.start()
        made.configure(**_of_this_machine(yaml.safe_load(VALUES.read_text())["configuration"]))
        yield made


def _of_this_machine(configuration: dict[str, Any]) -> dict[str, Any]:
    """The example's configuration for a store of one bucket."""
    configuration["logical_backup"]["logical_backup_s3_bucket"] = BUCKET
    return {**configuration, "enable_backup_proof": True, "backup_proof_schedule": "* * * * *"}


def test_a_team_has_its_own_bucket_as_the_manual_says() -> None:
    page = (EXAMPLE.parents[1] / "docs/security.md").read_text()
    configuration = yaml.safe_load(re.findall(r"```yaml\n(.*?)```", page, re.DOTALL)[0])["configuration"]
    (command,) = re.findall(r"create secret generic backups(.*?)```", page, re.DOTALL)
    keys = dict(re.findall(r"--from-literal (\w+)=(\S+)", command.replace("payments-backups", BUCKET)))
    proofs = {"enable_backup_proof": True, "backup_proof_schedule": "* * * * *"}
    with platform(configuration | proofs) as made, Servers(made.own_address) as servers:
        keys |= {**S3_KEYS, "AWS_ENDPOINT": servers.variables("s3", "")["AWS_ENDPOINT"]}
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "backups"}, "stringData": keys}
        made.api.call("POST", f"{made.core}/secrets", secret)
        made.operator.start()
        back_up_and_recover(made)


@pytest.mark.parametrize("kind", ["s3", "azure"])
def test_a_cluster_has_its_own_store(kind) -> None:
    """The operator's own bucket does not exist, so no step may use it."""
    options = {"backup_proof_schedule": "* * * * *", "aws_or_gcp": {"wal_s3_bucket": "elsewhere"}}
    with platform(options) as made, Servers(made.own_address) as servers:
        keys = servers.variables(kind, "")
        backup = {"destination": f"{kind}://{BUCKET}/team", "secretName": "keys", "retain": 3}
        backup["endpoint"] = keys["AWS_ENDPOINT" if kind == "s3" else "AZURE_STORAGE_ENDPOINT"]
        backup |= {"storageAccount": keys["AZURE_STORAGE_ACCOUNT"]} if kind == "azure" else {}
        made.api.call("POST", f"{made.core}/secrets", {"metadata": {"name": "keys"}, "stringData": keys})
        made.operator.start()
        back_up_and_recover(made, backup=backup, enableBackupProof=True, enableLogicalBackup=False)


def test_a_dropped_table_is_recovered_from_a_store_with_tls(store: Platform) -> None:
    back_up_and_recover(store)


def back_up_and_recover(store: Platform, **spec: Any) -> None:
    spec = {"numberOfInstances": 1, "enableLogicalBackup": True, **spec}
    cluster = Cluster(store.api, "acid-stored").create(**spec)
    cluster.wait_settled(members=1)
    eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "the first base backup is there")
    assert cluster.condition("Archiving")["status"] == "True"
    with cluster.connect() as session:
        session.execute("CREATE TABLE customer AS SELECT generate_series(1, 1000) AS number")
        timestamp = session.execute("SELECT clock_timestamp()").fetchone()
        session.execute("DROP TABLE customer")
    assert timestamp is not None
    where = ["--kubeconfig", str(store.kubeconfig), "-n", store.api.namespace]
    at = timestamp[0].astimezone(UTC).isoformat()
    command = [sys.executable, "-m", "pgherd.cli", *where, "restore", cluster.name, "--at", at, "--yes"]
    subprocess.run(command, check=True, capture_output=True, text=True)
    then = Cluster(store.api, f"{cluster.name}-then")
    then.wait_settled(members=1)
    assert then.ask("SELECT count(*) FROM customer") == 1000
    if spec["enableLogicalBackup"]:
        dump = start_job(cluster, f"{cluster.name}-dump")
        assert ended(cluster, dump) == "Complete", log(cluster, dump)
    eventually(lambda: cluster.condition("BackupProved").get("status") == "True", "the backup is proved")
