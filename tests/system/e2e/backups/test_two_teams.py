"""Two teams have clusters of one name in two namespaces, and copy, restore and delete each other's manifests."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually, platform

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-two-teams"), pytest.mark.needs("folders")]

ROWS = "SELECT string_agg(team, ',' ORDER BY team) FROM orders"


@pytest.fixture(scope="module")
def company() -> Iterator[Platform]:
    """One operator and one bucket for all teams."""
    kubernetes = {"enable_cross_namespace_secret": True, "enable_finalizers": True}
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}, "kubernetes": kubernetes}) as made:
        for name in ("prod", "staging"):
            made.api.call(
                "POST", "/api/v1/namespaces", {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}
            )
        made.operator.start()
        yield made


def pgherd(place: Platform, cluster: Cluster, verb: str, *words: str) -> str:
    command = [sys.executable, "-m", "pgherd.cli", "--kubeconfig", str(place.kubeconfig), "-n", cluster.api.namespace]
    end = subprocess.run(
        [*command, verb, cluster.name, *words], capture_output=True, text=True, check=False, timeout=400
    )
    assert end.returncode == 0, end.stderr
    return end.stdout


def start(cluster: Cluster, spec: dict[str, Any], archiving: str = "Restorable") -> Cluster:
    cluster.create(**spec)
    eventually(lambda: cluster.condition("BackedUp").get("reason") == archiving, f"{cluster.path}: {archiving}")
    eventually(lambda: cluster.ask("SELECT NOT pg_is_in_recovery()"), f"{cluster.path} accepts writes")
    return cluster


def write(cluster: Cluster) -> None:
    with cluster.connect() as session:
        session.execute("CREATE TABLE IF NOT EXISTS orders (team text)")
        session.execute("INSERT INTO orders VALUES (%s)", [cluster.api.namespace])
        session.execute("SELECT pg_switch_wal()")


def delete(cluster: Cluster) -> None:
    cluster.api.call("DELETE", cluster.path)
    eventually(lambda: cluster.api.find(cluster.path) is None and not cluster.pods(), f"{cluster.path} is deleted")


def seen_by(cluster: Cluster, archive: Path) -> dict[str, Any]:
    """Everything by which a team could notice the other one. Its own WAL is all on timeline 1."""
    cluster.wait_for_evidence()
    # The manifest can arrive after the first backup.
    (manifest,) = eventually(lambda: list(archive.rglob("owner/manifest.json")), f"{archive} has the manifest")
    secrets = cluster.children("secrets").items()
    of_the_machine = ("Responsive", "DiskSpace")
    conditions = [one for one in cluster.resource["status"]["conditions"] if one["type"] not in of_the_machine]
    return {
        "rows": cluster.ask(ROWS),
        "archive": {str(file) for file in archive.rglob("*") if not file.match("wal_*/00000001*") and file.suffix},
        "manifest": manifest.read_text(),
        "conditions": {one["type"]: (one["status"], one["reason"]) for one in conditions},
        "secrets": {name: (secret["metadata"]["uid"], secret["data"]) for name, secret in secrets},
    }


def restored(place: Platform, source: Cluster, into: Cluster) -> Cluster:
    """Apply the manifest of ``pgherd restore`` in the namespace of ``into``."""
    now = source.ask("SELECT clock_timestamp()").isoformat()
    manifest = yaml.safe_load(pgherd(place, source, "restore", "--at", now, "--dry-run"))
    return start(Cluster(into.api, manifest["metadata"]["name"]), manifest["spec"])


def manifest_of_prod(**more: Any) -> dict[str, Any]:
    prepared = {"shop": {"defaultUsers": True, "secretNamespace": "prod"}}
    return {"numberOfInstances": 1, "preparedDatabases": prepared, **more}


def teams(place: Platform, name: str) -> Iterator[Cluster]:
    return (Cluster(replace(place.api, namespace=namespace), name) for namespace in ("prod", "staging"))


def test_neither_team_notices_the_other(company: Platform) -> None:
    prod, staging = teams(company, "acid-shop")
    start(prod, manifest_of_prod()).wait_settled(members=1)
    write(prod)
    uid = prod.resource["metadata"]["uid"]
    archive = company.home / "archives/spilo/acid-shop" / uid
    before = seen_by(prod, archive)
    assert before["archive"]

    write(start(staging, manifest_of_prod()))
    copy = restored(company, prod, into=staging)
    write(copy)
    assert (staging.ask(ROWS), copy.ask(ROWS)) == ("staging", "prod,staging")
    assert staging.condition("Archiving")["reason"] == "Archived"
    assert seen_by(prod, archive) == before

    own = staging.resource["metadata"]["uid"]
    for cluster in (copy, staging):
        delete(cluster)
    listed = pgherd(company, staging, "backups", "--deleted")
    assert (own in listed, uid in listed, listed.count("to restore the latest data")) == (True, False, 1)
    assert seen_by(prod, archive) == before


@pytest.mark.long
def test_a_fixed_prefix_stays_with_the_first_team(company: Platform) -> None:
    prod, staging = teams(company, "acid-fixed")
    archive = company.home / "archives/fixed"
    spec = manifest_of_prod(env=[{"name": "WAL_S3_BUCKET"}, {"name": "WALG_FILE_PREFIX", "value": str(archive)}])
    start(prod, spec).wait_settled(members=1)
    write(prod)
    before = seen_by(prod, archive)

    write(start(staging, spec, "ArchiveConflict"))
    assert "belongs to the cluster prod/acid-fixed" in staging.condition("Archiving")["message"]
    with pytest.raises(AssertionError, match="acid-fixed has no backups"):
        restored(company, staging, into=staging)
    with pytest.raises(AssertionError, match="acid-fixed has no backups"):
        pgherd(company, staging, "backups")
    copy = restored(company, prod, into=staging)
    write(copy)
    assert copy.ask(ROWS) == "prod,staging"
    for cluster in (copy, staging):
        delete(cluster)
    assert seen_by(prod, archive) == before

    write(prod)
    assert restored(company, prod, into=prod).ask(ROWS) == "prod,prod"
