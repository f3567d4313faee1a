"""API servers for the tests of ``pgherd.kube``: localkube with its faults, and a real kube-apiserver.

``server`` runs a test on both. ``local`` is only localkube, for tests that need faults.
"""

from __future__ import annotations

import itertools
import logging
import os
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from localkube.cluster import Cluster
from localkube.faults import Faults
from pgherd.kube.budget import Budget
from pgherd.kube.call import Call
from pgherd.kube.client import Kube, connect
from pgherd.kube.resources import CUSTOM_RESOURCE_DEFINITIONS, NAMESPACES, POSTGRESQLS, Ref
from tests.support.host.polling import until
from tests.support.kube.kubeservers import kubernetes_server, schemaless_server

__all__ = ["kubernetes_server", "schemaless_server"]

_numbers = itertools.count()


@dataclass
class Server:
    """One API server. ``cluster`` is set for localkube."""

    kubeconfig: Path
    cluster: Cluster | None = None

    @property
    def faults(self) -> Faults:
        assert self.cluster is not None
        return self.cluster.faults

    async def connect(self) -> Kube:
        return await connect(self.kubeconfig, budget=Budget(rate=1000, burst=1000))


@pytest.fixture
async def local(tmp_path: Path) -> AsyncIterator[Server]:
    async with Cluster(tmp_path / "localkube") as cluster:
        cluster.write_kubeconfig(tmp_path / "kubeconfig")
        yield Server(tmp_path / "kubeconfig", cluster)


@pytest.fixture
def real_server() -> str:
    """The fixture that gives ``server`` its kube-apiserver. A module that registers pgherd's CRDs overrides it."""
    return "schemaless_server"


@pytest.fixture(params=["localkube", pytest.param("kube-apiserver", marks=pytest.mark.system)])
async def server(request: pytest.FixtureRequest, tmp_path: Path, real_server: str) -> AsyncIterator[Server]:
    if request.param == "kube-apiserver":
        yield Server(request.getfixturevalue(real_server).kubeconfig)
        return
    async with Cluster(tmp_path / "localkube") as cluster:
        cluster.write_kubeconfig(tmp_path / "kubeconfig")
        yield Server(tmp_path / "kubeconfig", cluster)


@pytest.fixture
async def kube(server: Server) -> AsyncIterator[Kube]:
    client = await server.connect()
    yield client
    await client.close()


@pytest.fixture
async def local_kube(local: Server) -> AsyncIterator[Kube]:
    client = await local.connect()
    yield client
    await client.close()


async def new_namespace(kube: Kube) -> str:
    """A namespace of the test's own."""
    name = f"test-{os.getpid()}-{next(_numbers)}"
    await kube.apply(NAMESPACES, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
    return name


async def serve_postgresqls(kube: Kube) -> None:
    """Register the CRD without a schema, because these tests cover the client. Not for ``kubernetes_server``."""
    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    manifest = {
        "apiVersion": CUSTOM_RESOURCE_DEFINITIONS.api_version,
        "kind": CUSTOM_RESOURCE_DEFINITIONS.kind,
        "metadata": {"name": POSTGRESQLS.name},
        "spec": {
            "group": POSTGRESQLS.group,
            "scope": "Namespaced",
            "names": {"plural": POSTGRESQLS.plural, "singular": "postgresql", "kind": "postgresql"},
            "versions": [
                {
                    "name": "v1",
                    "served": True,
                    "storage": True,
                    "schema": {"openAPIV3Schema": schema},
                    "subresources": {"status": {}},
                }
            ],
        },
    }
    await kube.apply(CUSTOM_RESOURCE_DEFINITIONS, manifest)

    async def served() -> bool:
        found = await kube.get(CUSTOM_RESOURCE_DEFINITIONS.at("", POSTGRESQLS.name))
        return any(entry.type == "Established" and entry.status == "True" for entry in found.status.conditions)

    await until(served)


async def patch_externally(kube: Kube, ref: Ref[Any], body: Any) -> None:
    """A merge patch by another field manager."""
    call = Call("PATCH", ref.path, "patch", {"fieldManager": "kubectl-edit"}, body, "application/merge-patch+json")
    await kube.connection.fetch(call)


@pytest.fixture(autouse=True)
def talkative(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO, logger="pgherd")
