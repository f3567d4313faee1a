"""The production example on a new Kubernetes, installed with Helm as a user would."""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import os
import re
import shutil
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

import yaml

from tests.pgherd.api.scripts import program
from tests.support.kube.api_client import Api
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import merged
from tests.support.stores.object_stores import AZURE_ACCOUNT, AZURE_KEY, S3_KEYS
from tests.support.stores.object_stores import BUCKET as CONTAINER

ROOT = Path(__file__).resolve().parents[3]
STATE = Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local/state") / "pgherd"
NAME, BUCKET, PORT = "acid-shop", "shop-backups", 9000


def say(text: str) -> None:
    print(text, flush=True)  # noqa: T201


def run(*words: object, stdin: str = "") -> str:
    done = subprocess.run(list(map(str, words)), cwd=ROOT, input=stdin, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def kubernetes(*words: object) -> str:
    return run(sys.executable, "hack/kubernetes", *words)


def show(*words: str) -> None:
    say(f"$ pgherd {' '.join(words)}\n{run(sys.executable, '-m', 'pgherd.cli', *words)}")


def process_of(machine: str) -> int:
    (pid,) = re.findall(rf"{machine} .*process (\d+)", kubernetes("status"))
    return int(pid)


def load_images(checkout: Path) -> None:
    kubernetes("load", *(checkout / f"build/images/{image}.tar" for image in ("postgres", "operator", "pooler")))


@contextlib.contextmanager
def inside() -> Iterator[None]:
    """Move this thread, and what it starts, into the network of the control plane."""
    pid = process_of("control-plane")
    setns = ctypes.CDLL(None).setns
    with open("/proc/thread-self/ns/net") as outside, open(f"/proc/{pid}/ns/net") as network:
        assert setns(network.fileno(), 0) == 0
        try:
            yield
        finally:
            assert setns(outside.fileno(), 0) == 0


class Relay:
    """Connects pods to a store in the network in which this object was created."""

    def __init__(self, endpoint: str, port: int = PORT) -> None:
        self._store, self._port = urlsplit(endpoint), port
        self._loop = asyncio.new_event_loop()
        threading.Thread(target=self._loop.run_forever, daemon=True).start()

    def listen(self, host: str) -> str:
        """Listen in the caller's network, and return the endpoint."""
        server = asyncio.start_server(self._forward, sock=socket.create_server((host, self._port)))
        asyncio.run_coroutine_threadsafe(server, self._loop).result()
        return f"http://{host}:{self._port}{self._store.path}"

    async def _forward(self, requests: asyncio.StreamReader, client: asyncio.StreamWriter) -> None:
        answers, store = await asyncio.open_connection(self._store.hostname, self._store.port)
        await asyncio.gather(self._copy(requests, store), self._copy(answers, client))

    async def _copy(self, source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
        with contextlib.closing(target), contextlib.suppress(OSError):
            while piece := await source.read(1 << 20):
                target.write(piece)
                await target.drain()


@contextlib.contextmanager
def new_kubernetes(home: Path, checkouts: set[Path]) -> Iterator[Path]:
    """Run a Kubernetes that has only the images of these checkouts, and yield its kubeconfig."""
    kubeconfig = home / "credentials/admin.kubeconfig"
    os.environ.update(PGHERD_KUBERNETES_HOME=str(home), KUBECONFIG=str(kubeconfig))
    kubernetes("wipe")
    try:
        kubernetes("up")
        for checkout in checkouts:
            load_images(checkout)
        yield kubeconfig
    finally:
        kubernetes("down")


@contextlib.contextmanager
def site(
    home: Path,
    relay: Relay,
    checkout: Path = ROOT,
    namespace: str = "default",
    copy: Relay | None = None,
    **changes: object,
) -> Iterator[Cluster]:
    """Start a new Kubernetes, install the checkout's operator, and apply its example with the store's address.

    ``changes`` are merged into the example's ``spec``. ``copy`` leads to Azurite, as the second store.
    """
    helm, kubectl = program("helm"), program("kubectl")
    with new_kubernetes(home, {checkout, ROOT}) as kubeconfig, inside():
        api = Api.of_kubeconfig(kubeconfig, namespace)
        if namespace != "default":
            run(kubectl, "create", "namespace", namespace)
            # kubectl writes YAML, which the cluster's own scripts cannot read.
            os.environ["KUBECONFIG"] = str(shutil.copy(kubeconfig, kubeconfig.with_name("user.kubeconfig")))
            run(kubectl, "config", "set-context", "--current", "--namespace", namespace)
        manifest = yaml.safe_load((checkout / "examples/production.yaml").read_text())
        manifest = merged(manifest, {"spec": changes})
        manifest["spec"]["backup"]["endpoint"] = relay.listen(urlsplit(api.server).hostname)
        if copy:
            endpoint = copy.listen(urlsplit(api.server).hostname)
            store = {"destination": f"azure://{CONTAINER}", "storageAccount": AZURE_ACCOUNT, "endpoint": endpoint}
            manifest["spec"]["backup"]["copy"] = {**store, "secretName": "offsite"}
            run(
                kubectl,
                "create",
                "secret",
                "generic",
                "offsite",
                f"--from-literal=AZURE_STORAGE_ACCESS_KEY={AZURE_KEY}",
            )
        for node, zone in (("node-1", "a"), ("node-2", "b")):
            run(kubectl, "label", "node", node, f"topology.kubernetes.io/zone={zone}")
        run(helm, "install", "pgherd", checkout / "charts/pgherd", "-n", "pgherd", "--create-namespace", "--wait")
        run(kubectl, "create", "secret", "generic", BUCKET, *(f"--from-literal={k}={v}" for k, v in S3_KEYS.items()))
        run(kubectl, "apply", "-f", "-", stdin=yaml.safe_dump(manifest))
        applied = time.monotonic()
        try:
            run(kubectl, "wait", f"postgresql/{NAME}", "--for=condition=Ready", "--timeout=10m")
            say(f"Ready {time.monotonic() - applied:.0f} s after kubectl apply")
            yield Cluster(api, NAME)
        except Exception:
            show("status", NAME)
            say(run(kubectl, "logs", f"{NAME}-0", "--tail=40"))
            raise
