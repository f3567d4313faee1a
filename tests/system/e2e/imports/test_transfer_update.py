"""An import that 0.4.0 has started survives the update of the operator, the pod and the command line."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.pgherd_instance.jobs.transfer.servers import PASSWORD, Shop, managed, new_shop, run, traces
from tests.support.host.releases import VERSION_0_4
from tests.support.platform.clusters import Cluster
from tests.support.platform.localkube_platform import LocalkubePlatform, platform
from tests.support.platform.platforms import eventually
from tests.support.servers.postgresql_server import Server
from tests.system.e2e.role_secrets import secret
from tests.system.random_user.versions import CHECKOUT, install, release

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("faults")]

NAME = "acid-updated"
COPY_OF = "SELECT oid FROM pg_database WHERE datname = '{}'"


@dataclass(frozen=True)
class Import:
    machine: LocalkubePlatform
    source: Server
    target: Server
    cluster: Cluster
    database: str


def pgherd_import(machine: LocalkubePlatform, version: Path, *words: str) -> str:
    place = ["--kubeconfig", str(machine.kubeconfig), "-n", machine.api.namespace]
    argv = [sys.executable, "-m", "pgherd.cli", *place, "import", NAME, *words, "--yes"]
    variables = {**os.environ, "PYTHONPATH": str(version), "PGPASSWORD": PASSWORD}
    done = subprocess.run(argv, env=variables, capture_output=True, text=True, check=False, timeout=600)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


def has_earlier_image(cluster: Cluster) -> bool:
    return bool(cluster.condition("ConfigurationValid")["reason"] == "EarlierImage")


def has_worker(cluster: Cluster) -> bool:
    annotations = (pod["metadata"].get("annotations", {}) for pod in cluster.pods().values())
    return not has_earlier_image(cluster) and any("pgherd.io/transfer" in one for one in annotations)


@pytest.fixture
def updated() -> Iterator[Import]:
    with platform({}) as machine, managed(18) as source:
        released = release(machine.home / "release", VERSION_0_4)
        install(machine, released)
        cluster = Cluster(machine.api, NAME)
        secret(cluster, "app", PASSWORD)
        cluster.create(numberOfInstances=1, users={"app": []}, databases={})
        cluster.wait_settled(members=1)
        database = new_shop(source)
        url = f"postgresql://master@{source.host}:{source.port}"
        assert "ready to switch" in pgherd_import(machine, released, "--from", url)
        copy, uid = cluster.ask(COPY_OF.format(database)), cluster.uids()[f"{NAME}-0"]

        install(machine, CHECKOUT)
        eventually(lambda: has_earlier_image(cluster), "the operator names the image")
        machine.api.call("DELETE", f"{cluster.core}/pods/{NAME}-0")
        eventually(lambda: cluster.uids().get(f"{NAME}-0", uid) != uid, "the pod is replaced")
        cluster.wait_settled(members=1)
        run(source, database, "INSERT INTO accounts VALUES (99, 0)", "app")
        assert "ready to switch" in eventually(
            lambda: has_worker(cluster) and pgherd_import(machine, CHECKOUT), "the new version continues"
        )
        cluster.wait_settled(members=1)
        assert cluster.ask(COPY_OF.format(database)) == copy, "the copy was started again"
        yield Import(machine, source, Server(18, cluster.service_address(), 5432, Path()), cluster, database)


def test_it_is_switched(updated: Import) -> None:
    with Shop(updated.database, updated.source, updated.target) as client:
        client.progress()
        assert "takes the writes" in pgherd_import(updated.machine, CHECKOUT, "--switch")
        client.progress()
    assert pgherd_import(updated.machine, CHECKOUT, "--confirm").startswith("complete")
    client.assert_complete(updated.target)
    assert run(updated.target, updated.database, "SELECT max(id) FROM accounts", "app") == [(99,)]
    assert "read-only" in traces(updated.source, updated.database)


def test_it_is_cancelled(updated: Import) -> None:
    with Shop(updated.database, updated.source) as client:
        assert pgherd_import(updated.machine, CHECKOUT, "--cancel").startswith("cancelled")
        client.progress()
    client.assert_complete(updated.source)
    assert traces(updated.source, updated.database) == []
    assert not updated.cluster.ask(f"SELECT EXISTS ({COPY_OF.format(updated.database)})")
