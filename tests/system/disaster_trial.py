"""``make test-disaster``: the production example loses its whole Kubernetes under writes, twice.

Only the bucket survives. Each new Kubernetes gets the operator and the same files. This is no pytest test, because it
deletes the network in which those run. It prints the commands and the output of ``docs/disaster.md``.
"""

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
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlsplit

import yaml

from tests.pgherd.api.scripts import program
from tests.support.kube.api_client import Api, eventually
from tests.support.platform.clusters import Cluster, Writer
from tests.support.stores.object_stores import S3_KEYS, Servers

ROOT = Path(__file__).resolve().parents[2]
HOME = Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local/state") / "pgherd/disaster"
"""Each Kubernetes has its own folder in this one."""
NAME, BUCKET, PORT = "acid-shop", "shop-backups", 9000
DISASTERS, ROWS, MOST_LOST = 2, 1000, 10.0


class TimedRows(set[int]):
    """Rows with the time of their acknowledgement."""

    def __init__(self) -> None:
        super().__init__()
        self.times: dict[int, float] = {}

    def add(self, row: int) -> None:
        self.times[row] = time.time()
        super().add(row)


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


@contextlib.contextmanager
def inside() -> Iterator[None]:
    """Move this thread, and what it starts, into the network of the control plane."""
    (pid,) = re.findall(r"control-plane .*process (\d+)", kubernetes("status"))
    setns = ctypes.CDLL(None).setns
    with open("/proc/thread-self/ns/net") as outside, open(f"/proc/{pid}/ns/net") as network:
        assert setns(network.fileno(), 0) == 0
        try:
            yield
        finally:
            assert setns(outside.fileno(), 0) == 0


class Relay:
    """Connects pods to a store in the network in which this object was created."""

    def __init__(self, endpoint: str) -> None:
        self._store = urlsplit(endpoint)
        self._loop = asyncio.new_event_loop()
        threading.Thread(target=self._loop.run_forever, daemon=True).start()

    def listen(self, host: str) -> str:
        """Listen in the caller's network, and return the endpoint."""
        server = asyncio.start_server(self._forward, sock=socket.create_server((host, PORT)))
        asyncio.run_coroutine_threadsafe(server, self._loop).result()
        return f"http://{host}:{PORT}"

    async def _forward(self, requests: asyncio.StreamReader, client: asyncio.StreamWriter) -> None:
        answers, store = await asyncio.open_connection(self._store.hostname, self._store.port)
        await asyncio.gather(self._copy(requests, store), self._copy(answers, client))

    async def _copy(self, source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
        with contextlib.closing(target), contextlib.suppress(OSError):
            while piece := await source.read(1 << 20):
                target.write(piece)
                await target.drain()


@contextlib.contextmanager
def new_kubernetes(number: int) -> Iterator[Path]:
    """Run a Kubernetes that has only the images, and yield its kubeconfig."""
    kubeconfig = HOME / f"{number}/credentials/admin.kubeconfig"
    os.environ.update(PGHERD_KUBERNETES_HOME=str(HOME / str(number)), KUBECONFIG=str(kubeconfig))
    kubernetes("wipe")
    try:
        kubernetes("up")
        kubernetes("load", *(f"build/images/{image}.tar" for image in ("postgres", "operator", "pooler")))
        yield kubeconfig
    finally:
        kubernetes("down")


@contextlib.contextmanager
def site(number: int, relay: Relay) -> Iterator[Cluster]:
    """Start a new Kubernetes, install the operator, and apply the example with the store's address."""
    helm, kubectl = program("helm"), program("kubectl")
    with new_kubernetes(number) as kubeconfig, inside():
        api = Api.of_kubeconfig(kubeconfig, "default")
        manifest = yaml.safe_load((ROOT / "examples/production.yaml").read_text())
        manifest["spec"]["backup"]["endpoint"] = relay.listen(urlsplit(api.server).hostname)
        for node, zone in (("node-1", "a"), ("node-2", "b")):
            run(kubectl, "label", "node", node, f"topology.kubernetes.io/zone={zone}")
        run(helm, "install", "pgherd", "charts/pgherd", "-n", "pgherd", "--create-namespace", "--wait")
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


def cut_power() -> None:
    """Kill both nodes at once. The control plane can be stopped only from outside its network."""
    with ThreadPoolExecutor() as threads:
        list(threads.map(lambda node: kubernetes("node", node, "off"), ("node-1", "node-2")))


def check(cluster: Cluster, acknowledged: TimedRows, earlier: set[int]) -> set[int]:
    """Return the recovered rows. ``earlier`` are those that the previous recovery had."""
    found = set(cluster.ask("SELECT array_agg(number) FROM written"))
    lost, newest = acknowledged - found, max(acknowledged & found)
    seconds = max(acknowledged.times.values()) - acknowledged.times[newest]
    say(f"missing: {len(lost)} of {len(acknowledged)} acknowledged commits, the last {seconds:.1f} s")
    assert found >= earlier
    assert all(row > newest for row in lost)
    assert seconds <= MOST_LOST
    assert cluster.ask("SELECT true", user="shop_owner_user", database="shop"), "the new password works"
    return found


def main() -> None:
    acknowledged, found = TimedRows(), set()
    with Servers(s3_bucket=BUCKET) as servers:
        relay = Relay(servers.variables("s3", "")["AWS_ENDPOINT"])
        for number in range(DISASTERS + 1):
            with site(number, relay) as cluster:
                cluster.wait_settled(members=3)
                eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "it has a backup")
                show("status", NAME)
                if number:
                    found = check(cluster, acknowledged, found)
                if number < DISASTERS:
                    acknowledged = TimedRows()
                    with Writer(cluster, acknowledged=acknowledged) as writer:
                        writer.progress(ROWS)
                        say(f"both nodes lose their power at {time.strftime('%FT%TZ', time.gmtime())}")
                        cut_power()
    say("passed; deleting the folders")
    shutil.rmtree(HOME)


if __name__ == "__main__":
    main()
