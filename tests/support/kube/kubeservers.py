"""API servers for tests: localkube and a real kube-apiserver. A test that takes ``kube`` runs on both.

The real one comes from conda-forge, unless ``KUBEBUILDER_ASSETS`` (the envtest convention) names a directory with
``etcd``, ``kube-apiserver`` and ``kube-controller-manager``. Each server listens on its own address in 127.0.0.0/8, so
several runs can share a machine. The workers of one run share each real server, and the last worker stops it.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import signal
import ssl
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
import urllib3
import yaml

from tests.pgherd.api.scripts import program
from tests.support.host.addresses import free_port, own_address
from tests.support.host.polling import eventually
from tests.support.host.system_processes import signal_all
from tests.support.host.tools import require, unavailable

DEADLINE = 120.0
"""Deadline in seconds. It is generous because the machine may be slow."""
TOKEN = "envtest-admin"
GO = {"GOGC": "400", "GOMAXPROCS": "1"}
"""Makes Go programs spend less CPU on garbage collection and idle threads."""


@dataclass(frozen=True)
class Answer:
    code: int
    body: Any
    headers: Any = field(repr=False)


@dataclass(frozen=True)
class KubeServer:
    """The address of an API server. ``name`` is ``localkube`` or ``kubernetes``."""

    name: str
    url: str
    token: str = field(repr=False)
    kubeconfig: Path
    pool: urllib3.PoolManager = field(repr=False)

    def call(self, method: str, path: str, body: Any = None, **headers: str) -> Answer:
        """Send one request. Underscores in ``headers`` become dashes. A text body is sent unchanged."""
        sent = {"Authorization": f"Bearer {self.token}", "Accept": "application/json"}
        if body is not None:
            sent["Content-Type"] = "application/json"
        sent |= {k.replace("_", "-"): v for k, v in headers.items()}
        raw = body if isinstance(body, bytes | str) or body is None else json.dumps(body)
        got = self.pool.request(method, self.url + path, body=raw, headers=sent, retries=False)
        text = got.data.decode()
        is_json = "json" in got.headers.get("Content-Type", "")
        return Answer(got.status, json.loads(text) if is_json else text, got.headers)

    def watch(self, path: str, **headers: str) -> Iterator[dict[str, Any]]:
        """Start a watch at once. Return its events, which end when the server closes the stream."""
        sent = {"Authorization": f"Bearer {self.token}", "Accept": "application/json"} | headers
        return _events(self.pool.request("GET", self.url + path, headers=sent, preload_content=False, retries=False))


def _events(response: urllib3.BaseHTTPResponse) -> Iterator[dict[str, Any]]:
    try:
        rest = b""
        for piece in response.stream(65536):
            *lines, rest = (rest + piece).split(b"\n")
            yield from (json.loads(line) for line in lines if line)
    finally:
        response.close()


def kubeconfig(path: Path, url: str, token: str) -> Path:
    document = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "test", "cluster": {"server": url, "insecure-skip-tls-verify": url.startswith("https")}}],
        "users": [{"name": "test", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "current-context": "test",
    }
    path.write_text(yaml.safe_dump(document))
    path.chmod(0o600)
    return path


@contextlib.contextmanager
def run_localkube(home: Path, *words: str, port: int = 0) -> Iterator[KubeServer]:
    """localkube in a separate process."""
    process = start_localkube(home, *words, port=port)
    try:
        yield process[1]
    finally:
        end(process[0])


def start_localkube(home: Path, *words: str, port: int = 0) -> tuple[subprocess.Popen[str], KubeServer]:
    """Wait until the server is ready. Raise AssertionError with its output if it exits."""
    command = [sys.executable, "-m", "localkube", "serve", "--home", str(home), "--address", own_address()]
    home.mkdir(parents=True, exist_ok=True)
    errors = home / "stderr.log"
    with errors.open("a") as log:
        process = subprocess.Popen(
            [*command, "--port", str(port), *words], stdout=subprocess.PIPE, stderr=log, text=True
        )
    assert process.stdout is not None
    line = process.stdout.readline()
    assert "ready" in line, errors.read_text()
    config = home / "kubeconfig"
    token = yaml.safe_load(config.read_text())["users"][0]["user"]["token"]
    return process, KubeServer("localkube", line.split()[-1], token, config, urllib3.PoolManager(timeout=DEADLINE))


def end(process: subprocess.Popen[str]) -> None:
    process.terminate()
    try:
        process.wait(30)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


@pytest.fixture(scope="session")
def localkube_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[KubeServer]:
    """One server per session. Tests use separate namespaces."""
    with run_localkube(tmp_path_factory.mktemp("localkube"), "--test-faults") as server:
        yield server


@pytest.fixture(scope="session")
def kubernetes_server(tmp_path_factory: pytest.TempPathFactory, worker_id: str) -> Iterator[KubeServer]:
    """The real API server that all workers share. Only pgherd's own CRDs may be registered under pgherd's names."""
    yield from _shared_server("envtest", tmp_path_factory, worker_id)


@pytest.fixture(scope="session")
def schemaless_server(tmp_path_factory: pytest.TempPathFactory, worker_id: str) -> Iterator[KubeServer]:
    """A second one for the CRD without a schema, which would replace the real CRD under a running test."""
    yield from _shared_server("envtest-schemaless", tmp_path_factory, worker_id)


def _shared_server(name: str, tmp_path_factory: pytest.TempPathFactory, worker_id: str) -> Iterator[KubeServer]:
    base = tmp_path_factory.getbasetemp()
    shared = (base if worker_id == "master" else base.parent) / name
    shared.mkdir(exist_ok=True)
    with locked(shared):
        state = join(shared)
    try:
        yield _real_server(shared, state["url"])
    finally:
        with locked(shared):
            leave(shared)


@contextlib.contextmanager
def locked(folder: Path) -> Iterator[None]:
    with (folder / "lock").open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def join(folder: Path) -> dict[str, Any]:
    """Starts the shared server, or counts one more user of it."""
    record = folder / "state.json"
    state: dict[str, Any] = json.loads(record.read_text()) if record.exists() else {"users": 0}
    if not state["users"]:
        state |= start_kubernetes(folder)
    state["users"] += 1
    record.write_text(json.dumps(state))
    return state


def leave(folder: Path) -> None:
    record = folder / "state.json"
    state = json.loads(record.read_text())
    state["users"] -= 1
    record.write_text(json.dumps(state))
    if not state["users"]:
        signal_all(state["pids"], signal.SIGKILL)


@contextlib.contextmanager
def own_kubernetes(folder: Path, *flags: str) -> Iterator[KubeServer]:
    """Run a real API server that no other test uses, with further ``flags``."""
    state = start_kubernetes(folder, *flags)
    try:
        yield _real_server(folder, state["url"])
    finally:
        signal_all(state["pids"], signal.SIGKILL)


def _real_server(folder: Path, url: str) -> KubeServer:
    urllib3.disable_warnings(urllib3.exceptions.InsecureRequestWarning)
    pool = urllib3.PoolManager(timeout=DEADLINE, cert_reqs=ssl.CERT_NONE)
    return KubeServer("kubernetes", url, TOKEN, folder / "kubeconfig", pool)


def binary(name: str) -> str:
    """Return the path of a control plane program. Skips the test if it is not available."""
    path = Path(os.environ.get("KUBEBUILDER_ASSETS") or program("kube-apiserver").parent) / name
    if not path.exists():
        unavailable(f"{path} does not exist")
    return str(path)


def start_kubernetes(folder: Path, *flags: str) -> dict[str, Any]:
    """Start etcd and kube-apiserver with further ``flags``. This takes about 5 s on an idle machine."""
    require("openssl")
    address = own_address()
    client, peer, port = (free_port(address) for _ in range(3))
    etcd_url, peer_url = f"http://{address}:{client}", f"http://{address}:{peer}"
    key = folder / "sa.key"
    subprocess.run(["openssl", "genrsa", "-out", str(key), "2048"], check=True, capture_output=True)
    tokens = folder / "tokens.csv"
    tokens.write_text(f'{TOKEN},admin,admin,"system:masters"\n')
    etcd = [
        binary("etcd"),
        f"--data-dir={folder / 'etcd'}",
        "--unsafe-no-fsync",
        "--heartbeat-interval=500",
        "--election-timeout=2500",
        f"--listen-client-urls={etcd_url}",
        f"--advertise-client-urls={etcd_url}",
        f"--listen-peer-urls={peer_url}",
        f"--initial-advertise-peer-urls={peer_url}",
        f"--initial-cluster=default={peer_url}",
    ]
    server = [
        binary("kube-apiserver"),
        f"--etcd-servers={etcd_url}",
        f"--bind-address={address}",
        f"--secure-port={port}",
        f"--cert-dir={folder / 'certs'}",
        "--service-account-issuer=https://kubernetes.default.svc",
        f"--service-account-key-file={key}",
        f"--service-account-signing-key-file={key}",
        "--service-cluster-ip-range=10.96.0.0/16",
        "--authorization-mode=Node,RBAC",
        f"--token-auth-file={tokens}",
        "--allow-privileged",
        "--enable-priority-and-fairness=false",
        # conda-forge's etcd cannot report progress. With WatchList, a watch without a revision would then fail
        # whenever the latest write was to another kind.
        "--feature-gates=WatchList=false",
        "--disable-admission-plugins=DefaultTolerationSeconds,Priority,ServiceAccount,StorageObjectInUseProtection",
        *flags,
    ]
    pids = []
    for name, command in (("etcd", etcd), ("apiserver", server)):
        with (folder / f"{name}.log").open("w") as log:
            pids.append(
                subprocess.Popen(command, stdout=log, stderr=log, env=os.environ | GO, start_new_session=True).pid
            )
    url = f"https://{address}:{port}"
    urllib3.disable_warnings(urllib3.exceptions.InsecureRequestWarning)
    pool = urllib3.PoolManager(timeout=10, cert_reqs=ssl.CERT_NONE)

    def ready() -> bool:
        with contextlib.suppress(urllib3.exceptions.HTTPError):
            header = {"Authorization": f"Bearer {TOKEN}"}
            return all(
                pool.request("GET", f"{url}{path}", headers=header, retries=False).status == 200
                for path in ("/readyz", "/api/v1/namespaces/default", "/apis/scheduling.k8s.io/v1/priorityclasses")
            )
        return False

    eventually(ready, f"kube-apiserver is ready (logs in {folder})")
    kubeconfig(folder / "kubeconfig", url, TOKEN)
    return {"pids": pids, "url": url}


@pytest.fixture(scope="session", params=["localkube", pytest.param("kubernetes", marks=pytest.mark.system)])
def kube(request: pytest.FixtureRequest) -> KubeServer:
    """Run the test on localkube and on a real API server."""
    server: KubeServer = request.getfixturevalue(f"{request.param}_server")
    return server


def start_kube_controller_manager(
    server: KubeServer, folder: Path, *others: str, qps: int = 20
) -> subprocess.Popen[bytes]:
    """Start the workload controllers of Kubernetes for a real API server, and the ``others``."""
    controllers = "deployment-controller,replicaset-controller,job-controller,cronjob-controller"
    controllers += ",ttl-after-finished-controller,garbage-collector-controller"
    command = [
        binary("kube-controller-manager"),
        f"--kubeconfig={server.kubeconfig}",
        "--leader-elect=false",
        f"--kube-api-qps={qps}",
        f"--cert-dir={folder}",
    ]
    command += [f"--controllers={','.join((controllers, *others))}", "--secure-port=0"]
    with (folder / "log").open("w") as log:
        return subprocess.Popen(command, stdout=log, stderr=log)
