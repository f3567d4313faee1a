"""An API server for Patroni's state: localkube, or a real kube-apiserver with etcd."""

from __future__ import annotations

import asyncio
import json
import ssl
import threading
import urllib.error
import urllib.request
from collections.abc import Callable, Coroutine, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from localkube.cluster import Cluster
from localkube.faults import Faults
from tests.pgherd_instance.gate import Gate
from tests.support.kube.kubeservers import own_kubernetes

HOST = "127.0.0.1"
START_SECONDS = 180


@dataclass(frozen=True)
class ApiServer:
    """An API server for pods. ``kubeconfig`` is world-readable and has the context ``context``.

    ``loopback`` is true if the server accepts loopback addresses in Endpoints, which Kubernetes refuses. Inside the
    ``away`` block, the server is unreachable through the kubeconfig. Only localkube obeys ``faults``.
    """

    url: str
    token: str
    kubeconfig: Path
    context: str
    loopback: bool
    away: Callable[[], AbstractContextManager[None]] = nullcontext
    faults: Faults = field(default_factory=Faults)

    def call(self, method: str, path: str, body: object = None) -> dict[str, Any]:
        """Raises urllib.error.HTTPError."""
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        request = urllib.request.Request(
            f"{self.url}/api/v1/namespaces/default/{path}",
            method=method,
            data=None if body is None else json.dumps(body).encode(),
            headers={"Authorization": f"Bearer {self.token}", "Content-Type": kind},
        )
        with urllib.request.urlopen(request, timeout=30, context=_trusting()) as answer:
            return dict(json.load(answer))


def _trusting() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


@contextmanager
def localkube(folder: Path) -> Iterator[ApiServer]:
    """Run localkube in its own thread, so that tests may block."""
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    cluster = Cluster(folder / "home", HOST)

    def run(task: Coroutine[Any, Any, None]) -> None:
        asyncio.run_coroutine_threadsafe(task, loop).result(START_SECONDS)

    run(cluster.start())
    port = cluster.base_url.rpartition(":")[2]
    gate = Gate(int(port))
    run(gate.open())

    @contextmanager
    def away() -> Iterator[None]:
        run(gate.close())
        try:
            yield
        finally:
            run(gate.open())

    try:
        kubeconfig = folder / "kubeconfig"
        kubeconfig.write_text(cluster.kubeconfig().replace(f":{port}", f":{gate.port}"))
        url, token = cluster.base_url, cluster.accounts.admin
        yield ApiServer(url, token, kubeconfig, "localkube", loopback=True, away=away, faults=cluster.faults)
    finally:
        run(gate.close())
        run(cluster.stop())
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()


@contextmanager
def kube_apiserver(folder: Path) -> Iterator[ApiServer]:
    """Run a real API server. Its files are in ``folder``, which the caller owns."""
    with own_kubernetes(folder) as server:
        cluster = {"server": server.url, "certificate-authority": str(folder / "certs/apiserver.crt")}
        settings = {
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": server.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        }
        kubeconfig = folder / "pods.kubeconfig"
        kubeconfig.write_text(json.dumps(settings))
        yield ApiServer(server.url, server.token, kubeconfig, "test", loopback=False)
