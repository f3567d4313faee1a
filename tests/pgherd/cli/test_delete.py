"""``pgherd delete`` waits until the pods are deleted."""

from __future__ import annotations

import asyncio

import pytest

from pgherd.cli.delete import await_end
from pgherd.client.session import Session
from pgherd.kube.resources import PODS
from tests.pgherd.cli.servers import Server

POD = PODS.at("default", "acid-a-0")


async def test_pods_outlive_the_statefulset(server: Server, capsys: pytest.CaptureFixture[str]) -> None:
    """Without a finalizer, the cluster and then the StatefulSet are removed while the database still runs."""
    labels = {"cluster-name": "acid-a"}
    metadata = {"name": POD.name, "namespace": POD.namespace, "labels": labels}
    await server.kube.create(PODS, {"metadata": metadata, "spec": {"containers": [{"name": "postgres", "image": "a"}]}})
    cluster = {"metadata": {"name": "acid-a", "uid": "a"}}
    ending = asyncio.create_task(await_end(Session(server.kube, "default"), cluster, labels))
    while "waiting for acid-a-0" not in capsys.readouterr().err:
        assert not ending.done()
        await asyncio.sleep(0.05)
    await server.kube.delete(POD, grace=0)
    await ending
