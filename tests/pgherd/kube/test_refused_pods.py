"""A quota and a missing StorageClass, with the real API server and its controllers."""

from __future__ import annotations

import asyncio
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import aiohttp
import pytest

from pgherd.act.clients import Clients, Target
from pgherd.act.executor import act
from pgherd.desired.children import desired_children
from pgherd.facts.key import Key
from pgherd.kube.caches import Caches
from pgherd.kube.client import Kube, connect
from pgherd.kube.reader import Selection
from pgherd.kube.resources import CHILDREN, DEPLOYMENTS, POSTGRESQLS
from pgherd.observe import refusals
from pgherd.observe.databases import Databases
from pgherd.observe.named_objects import NamedObjectsReader
from pgherd.observe.observer import Observer
from pgherd.observe.surroundings import Surroundings
from pgherd.plan.status.derive import derive_status
from pgherd.planning.passes import PlannedPass, plan_pass
from pgjobs.keys import POD_RETRIED_AT
from tests.pgherd.desired.contexts import configuration, manifest
from tests.pgherd.kube.conftest import new_namespace, serve_postgresqls
from tests.support.host.polling import until
from tests.support.kube.kubeservers import KubeServer, kubeconfig, own_kubernetes, start_kube_controller_manager

pytestmark = pytest.mark.long

CONTROLLERS = ("statefulset-controller", "resourcequota-controller", "persistentvolume-binder-controller")
MERGE = {"Content-Type": "application/merge-patch+json"}


@pytest.fixture
def kubernetes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[KubeServer]:
    with own_kubernetes(tmp_path_factory.mktemp("apiserver")) as server:
        process = start_kube_controller_manager(server, tmp_path_factory.mktemp("controllers"), *CONTROLLERS)
        try:
            yield server
        finally:
            process.kill()
            process.wait()


@dataclass
class Operator:
    """Runs single passes over one cluster."""

    kube: Kube
    http: aiohttp.ClientSession
    key: Key

    async def plan(self) -> PlannedPass:
        config, caches = configuration(), Caches("cluster-name")
        for resource in CHILDREN:
            selection = Selection(self.key.namespace, f"cluster-name={self.key.name}")
            caches.fill(resource, await self.kube.list(resource, selection))
        named = NamedObjectsReader(self.kube, self.key.namespace)
        observer = Observer(caches, self.http, Surroundings(self.kube), named, self.kube.learned)
        observed = await observer.observe(self.key, await self.kube.get(POSTGRESQLS.at(*self.key)), config)
        return await plan_pass(observed, config, Databases(), datetime.now(UTC))

    async def reports(self, kind: str, words: str) -> dict[str, Any]:
        """Run passes until the condition has these words, and return the status."""
        status: dict[str, Any] = {}

        async def has_words() -> bool:
            planned = await self.plan()
            await act(planned.plan, Clients(self.kube, self.http), Target(), lambda _step: None)
            status.update(derive_status(planned.account(()), datetime.now(UTC).isoformat()))
            return any(one["type"] == kind and words in one["message"] for one in status["conditions"])

        await until(has_words, f"{kind} says: {words}", 120, details=lambda: str(status))
        return status


@pytest.fixture
async def operator(kubernetes: KubeServer) -> AsyncIterator[Operator]:
    kube = await connect(kubernetes.kubeconfig)
    await serve_postgresqls(kube)
    async with aiohttp.ClientSession() as http:
        yield Operator(kube, http, Key(await new_namespace(kube), "acid-demo"))
    await kube.close()


async def test_refusals_are_quoted_until_their_cure(kubernetes: KubeServer, operator: Operator, tmp_path: Path) -> None:
    namespace, name = operator.key
    core = f"/api/v1/namespaces/{namespace}"
    kubernetes.call("POST", f"{core}/resourcequotas", {"metadata": {"name": "q"}, "spec": {"hard": {"pods": "0"}}})
    kubernetes.call(
        "PATCH", f"{core}/resourcequotas/q/status", {"status": {"hard": {"pods": "0"}, "used": {"pods": "0"}}}, **MERGE
    )
    cluster = manifest(
        numberOfInstances=1,
        volume={"size": "1Gi", "storageClass": "fast-ssd"},
        enableConnectionPooler=True,
        enableLogicalBackup=True,
        logicalBackupSchedule="* * * * *",
    )
    await operator.kube.create(POSTGRESQLS, {**cluster, "metadata": {"name": name, "namespace": namespace}})

    await operator.reports("Ready", "exceeded quota: q")
    planned = await operator.plan()
    assert planned.context is not None
    assert planned.observed.statefulset is not None
    assert POD_RETRIED_AT in planned.observed.statefulset.metadata.annotations
    assert planned.observed.statefulset.metadata.generation == 1
    assert not planned.plan.effects

    # The operator would wait for a database with the pooler's role.
    await operator.kube.apply(
        DEPLOYMENTS, next(one for one in desired_children(planned.context) if one["kind"] == "Deployment")
    )
    await operator.reports("Degraded", "Kubernetes refuses a pooler pod: forbidden: exceeded quota: q")
    status = await operator.reports("Dumped", "exceeded quota: q")
    kubernetes.call("PATCH", f"{POSTGRESQLS.at(namespace, name).path}/status", {"status": status}, **MERGE)
    for words in (["why", name], ["doctor", "--no-machine"]):
        command = [sys.executable, "-m", "pgherd.cli", "--kubeconfig", str(kubernetes.kubeconfig), "-n", namespace]
        done = await asyncio.to_thread(subprocess.run, [*command, *words, "-o", "json"], capture_output=True, text=True)
        assert "Kubernetes refuses a database pod" in done.stdout, done.stderr

    token = kubernetes.call("POST", f"{core}/serviceaccounts/postgres-pod/token", {"spec": {}}).body["status"]["token"]
    restricted = await connect(kubeconfig(tmp_path / "restricted", kubernetes.url, token))
    unread = await refusals.read_refusals(restricted, planned.observed, datetime.now(UTC))
    await restricted.close()
    assert (unread.quotes, unread.unread) == ({}, "the permission to list events is missing")

    kubernetes.call("DELETE", f"{core}/resourcequotas/q")
    status = await operator.reports("Degraded", 'storageclass.storage.k8s.io "fast-ssd" not found')
    assert "refuses a database pod" not in str(status)
