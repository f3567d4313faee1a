"""Every file in ``examples/`` works as written, after the Helm installation of the manual.

The chart's operator manages all namespaces, so no other test may run meanwhile.
"""

from __future__ import annotations

import contextlib
import secrets
import subprocess
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

import pytest
import yaml

from tests.pgherd.api.scripts import program
from tests.support.kube.api_client import Api, eventually
from tests.support.kube.kubectl import Kubectl
from tests.support.platform.clusters import Cluster
from tests.support.platform.kubernetes_platform import kubeconfig
from tests.support.stores.object_stores import BUCKET, S3_KEYS, Servers
from tests.system.e2e.dump_jobs import ended, log, start_job

pytestmark = [pytest.mark.cluster, pytest.mark.disruptive, pytest.mark.needs("nodes", "outages")]

ROOT = Path(__file__).resolve().parents[4]
EXAMPLES = ROOT / "examples"
CLUSTERS = ("minimal.yaml", "first.yaml", "pooler.yaml", "complete.yaml")
OTHERS = ("application.yaml", "network-policies.yaml", "exporter.yaml", "s3.yaml", "values/s3.yaml", "production.yaml")
JOBS = ("migration.yaml", "staging.yaml")
NOT_FOR_KUBERNETES = ("k9s/plugins.yaml",)
POD_MONITORS = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "podmonitors.monitoring.coreos.com"},
    "spec": {
        "group": "monitoring.coreos.com",
        "scope": "Namespaced",
        "names": {"kind": "PodMonitor", "plural": "podmonitors"},
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
            }
        ],
    },
}


def helm(*words: str) -> None:
    done = subprocess.run([program("helm"), *words], cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr


@pytest.fixture(scope="module")
def installed() -> Iterator[None]:
    helm("upgrade", "--install", "pgherd", "charts/pgherd", "-n", "pgherd", "--create-namespace", "--wait")
    yield
    helm("uninstall", "pgherd", "-n", "pgherd", "--wait")


@pytest.fixture
def kubectl(installed, tmp_path) -> Iterator[Kubectl]:
    """kubectl in a new namespace that enforces the restricted Pod Security Standard."""
    made = Kubectl(program("kubectl"), kubeconfig(), tmp_path, f"example-{secrets.token_hex(3)}")
    made("create", "namespace", made.namespace)
    made("label", "namespace", made.namespace, "pod-security.kubernetes.io/enforce=restricted")
    yield made
    made("delete", "postgresql,job", "--all")
    made("wait", "pod", "--all", "--for=delete", "--timeout=4m")
    made("delete", "persistentvolumeclaim", "--all")
    made("delete", "namespace", made.namespace, "--wait=false")


def apply(kubectl: Kubectl, example: str) -> Cluster:
    """Apply the file, which must raise no warning, and return its cluster."""
    assert "Warning" not in kubectl("apply", "-f", str(EXAMPLES / example))
    name = kubectl("get", "postgresql", "-o", "jsonpath={.items[0].metadata.name}")
    return Cluster(Api.of_kubeconfig(kubeconfig(), kubectl.namespace), name)


def test_no_example_is_left_out():
    found = {str(file.relative_to(EXAMPLES)) for file in EXAMPLES.rglob("*.yaml")}
    assert found == {*CLUSTERS, *OTHERS, *JOBS, *NOT_FOR_KUBERNETES}


@pytest.mark.parametrize("example", CLUSTERS)
def test_a_cluster_runs_with_its_databases_and_poolers(kubectl, example):
    cluster = apply(kubectl, example)
    cluster.wait_settled(members=2)
    spec = cluster.resource["spec"]
    assert cluster.condition("ConfigurationValid")["reason"] == "Valid"
    for database in spec["databases"]:
        assert eventually(lambda name=database: cluster.ask("SELECT current_database()", database=name), "a login")
    for suffix, field in (("-pooler", "enableConnectionPooler"), ("-pooler-repl", "enableReplicaConnectionPooler")):
        if spec.get(field):
            host = cluster.service_address(suffix)
            eventually(lambda host=host: cluster.ask("SELECT true", host), f"{suffix} answers")


def test_the_application_writes_and_is_migrated(kubectl):
    """These nodes enforce no policies, so the API server is the only judge of them."""
    kubectl("apply", "-f", str(EXAMPLES / "network-policies.yaml"))
    apply(kubectl, "application.yaml")
    kubectl("wait", "job/shop", "--for=condition=Complete", "--timeout=4m")
    assert "INSERT 0 1" in kubectl("logs", "job/shop")
    assert "Warning" not in kubectl("apply", "-f", str(EXAMPLES / "migration.yaml"))
    kubectl("wait", "job/shop-migration", "--for=condition=Complete", "--timeout=4m")
    assert "migrated in 1 attempt" in kubectl("logs", "job/shop-migration", "-c", "migration")


def test_the_cron_job_creates_and_refreshes_a_staging_copy(kubectl):
    apply(kubectl, "application.yaml").wait_settled(members=2)
    assert "Warning" not in kubectl("apply", "-f", str(EXAMPLES / "staging.yaml"))
    for night in ("first", "second"):
        kubectl("create", "job", night, "--from=cronjob/shop-staging")
        kubectl("wait", f"job/{night}", "--for=condition=Complete", "--timeout=4m")
    assert "its Secrets stay" in kubectl("logs", "job/second")


def test_the_exporter_gets_its_sidecar_and_login(kubectl):
    """These nodes cannot pull the exporter's image, and run no Prometheus operator."""
    kubectl("apply", "-f", "-", stdin=yaml.safe_dump(POD_MONITORS))
    kubectl("wait", "crd", POD_MONITORS["metadata"]["name"], "--for=condition=Established")
    cluster = apply(kubectl, "exporter.yaml")
    pod = eventually(lambda: cluster.pods().get(f"{cluster.name}-0"), "the restricted namespace admits the pod")
    (exporter,) = (container for container in pod["spec"]["containers"] if container["name"] == "exporter")
    (source,) = (one["valueFrom"]["secretKeyRef"] for one in exporter["env"] if one["name"] == "DATA_SOURCE_PASS")
    assert source["key"] in cluster.api.get(f"{cluster.core}/secrets/{source['name']}")["data"]
    kubectl("delete", "crd", POD_MONITORS["metadata"]["name"])


@contextlib.contextmanager
def filled_in_secrets() -> Iterator[str]:
    """Run an S3 store, and yield the example's Secrets with its address, keys and certificate."""
    with Servers(urlsplit(Api.of_kubeconfig(kubeconfig()).server).hostname) as servers:
        endpoint = servers.variables("s3-tls", "")["AWS_ENDPOINT"]
        authority, keys = yaml.safe_load_all((EXAMPLES / "s3.yaml").read_text())
        authority["stringData"]["ca.crt"] = servers.authority.read_text()
        keys["stringData"] |= {**S3_KEYS, "AWS_ENDPOINT": endpoint}
        yield yaml.safe_dump_all([authority, keys])


def test_the_production_cluster_is_backed_up_and_proved(kubectl):
    """Only the bucket and its address differ from the example. The steps are those of the manual."""
    with Servers(urlsplit(Api.of_kubeconfig(kubeconfig()).server).hostname) as servers:
        manifest = yaml.safe_load((EXAMPLES / "production.yaml").read_text())
        store = {"destination": f"s3://{BUCKET}", "endpoint": servers.variables("s3", "")["AWS_ENDPOINT"]}
        manifest["spec"]["backup"] |= store
        kubectl("create", "secret", "generic", "shop-backups", *(f"--from-literal={k}={v}" for k, v in S3_KEYS.items()))
        assert "Warning" not in kubectl("apply", "-f", "-", stdin=yaml.safe_dump(manifest))
        cluster = Cluster(Api.of_kubeconfig(kubeconfig(), kubectl.namespace), "acid-shop")
        cluster.wait_settled(members=3)
        eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "a base backup is in the store")
        kubectl("create", "job", "first-proof", "--from=cronjob/acid-shop-backup-proof")
        kubectl("wait", "job/first-proof", "--for=condition=Complete", "--timeout=4m")
        cluster.change(deletionProtection=False)
        kubectl("delete", "postgresql,job", "--all")
        kubectl("wait", "pod", "--all", "--for=delete", "--timeout=4m")


def test_a_running_cluster_gets_backups_in_s3(kubectl):
    """It changes the installation, so it comes last."""
    cluster = apply(kubectl, "minimal.yaml")
    cluster.wait_settled(members=2)
    with filled_in_secrets() as manifests:
        kubectl("apply", "-f", "-", stdin=manifests)
        buckets = ("aws_or_gcp.wal_s3_bucket", "logical_backup.logical_backup_s3_bucket")
        values = ["-f", "examples/values/s3.yaml", *(f"--set=configuration.{name}={BUCKET}" for name in buckets)]
        helm("upgrade", "pgherd", "charts/pgherd", "-n", "pgherd", "--reset-then-reuse-values", *values)
        eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "a base backup is in the store")
        cluster.change(enableLogicalBackup=True)
        cluster.wait_settled(members=2)
        dump = start_job(cluster, f"{cluster.name}-dump")
        assert ended(cluster, dump) == "Complete", log(cluster, dump)
        kubectl("delete", "postgresql", "--all")
        kubectl("delete", "job", "--all")
        kubectl("wait", "pod", "--all", "--for=delete", "--timeout=4m")
