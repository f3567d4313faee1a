"""``--dry-run`` changes nothing with any other options, including ``--yes``."""

from __future__ import annotations

import asyncio

import pytest
import yaml

from pgherd.kube.resources import CLAIMS, CRON_JOBS, POSTGRES_OPERATIONS, POSTGRESQLS
from tests.pgherd.cli.servers import ROOT, Server

pytestmark = pytest.mark.system

NAME = "acid-minimal-cluster"
BACKUPS = {
    "metadata": {
        "name": "logical-backup",
        "namespace": "default",
        "labels": {"application": "spilo-logical-backup"},
    },
    "spec": {
        "schedule": "0 0 * * *",
        "jobTemplate": {
            "spec": {
                "template": {
                    "spec": {
                        "restartPolicy": "Never",
                        "containers": [{"name": "a", "image": "a", "env": [{"name": "SCOPE", "value": NAME}]}],
                    }
                }
            }
        },
    },
}


@pytest.mark.parametrize("words", ["--confirm", "--from-dump latest"])
async def test_a_restore_is_only_previewed(server: Server, words: str) -> None:
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    manifest["metadata"]["namespace"] = "default"
    await server.kube.create(POSTGRESQLS, manifest)
    await server.kube.create(CRON_JOBS, BACKUPS)
    async with asyncio.timeout(60):
        ended = await server.pgherd("restore", NAME, *words.split(), "--dry-run", "--yes")
    assert ended.code == 0, ended.err
    assert [cluster.metadata.name for cluster in await server.kube.list(POSTGRESQLS)] == [NAME]
    assert await server.kube.list(POSTGRES_OPERATIONS) == []


async def test_the_cluster_for_a_dump_gets_the_size_that_its_source_has_grown_to(server):
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    manifest["metadata"]["namespace"] = "default"
    manifest["spec"]["volume"] = {"size": "10Gi", "maxSize": "100Gi"}
    await server.kube.create(POSTGRESQLS, manifest)
    await server.kube.create(CRON_JOBS, BACKUPS)
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "87Gi"}}}
    await server.kube.create(CLAIMS, {"metadata": {"name": f"pgdata-{NAME}-0", "namespace": "default"}, "spec": claim})
    ended = await server.pgherd("restore", NAME, "--from-dump", "latest", "--dry-run")
    assert yaml.safe_load(ended.out)["spec"]["volume"] == {"size": "87Gi", "maxSize": "100Gi"}
