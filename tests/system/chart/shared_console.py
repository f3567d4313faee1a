"""The console with the chart's arguments and permissions, connected to a real API server and a real issuer."""

from __future__ import annotations

import asyncio
import contextlib
import html
import os
import re
import ssl
import subprocess
import sys
import threading
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx2
import yaml

from tests.support.host.addresses import free_port, own_address
from tests.support.host.polling import eventually
from tests.support.kube.kubeservers import DEADLINE, end
from tests.support.servers.issuer import IssuerServer
from tests.system.chart.conftest import CHART, Helm
from tests.system.chart.servers import Audited

NAMESPACE = "operators"
ACCOUNT = "demo-pgherd-console"
SECRET = "of the console"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
CLUSTERS = "/apis/acid.zalan.do/v1/namespaces/{}/postgresqls"
TEAM = {"apiGroups": ["", "apps", "policy", "batch", "acid.zalan.do", "pgherd.io"], "resources": ["*"], "verbs": ["*"]}
"""Permissions of a namespace's administrator."""


@dataclass(frozen=True)
class Place:
    """A console's listening address and public URL. The issuer must know them in advance."""

    address: str
    port: int

    @classmethod
    def free(cls) -> Place:
        host = own_address()
        port = free_port(host)
        return cls(f"http://{host}:{port}", port)

    @classmethod
    def behind_tls(cls) -> Place:
        """Return a place behind :func:`tls_before`."""
        host = own_address()
        return cls(f"https://{host}:{free_port(host)}", free_port(host))


@contextlib.contextmanager
def tls_before(place: Place, issuer: IssuerServer) -> Iterator[None]:
    """Terminate TLS and forward requests unchanged, like an ingress."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(issuer.authority, issuer.authority.with_suffix(".key"))
    host, port = place.address.partition("://")[2].split(":")

    async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError):
            while data := await reader.read(65536):
                writer.write(data)
                await writer.drain()
        writer.close()

    async def connect(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            behind = await asyncio.open_connection(host, place.port)
        except OSError:
            writer.close()
            return
        await asyncio.gather(copy(reader, behind[1]), copy(behind[0], writer))

    loop = asyncio.new_event_loop()
    ready, done = threading.Event(), asyncio.Event()

    async def serve() -> None:
        server = await asyncio.start_server(connect, host, int(port), ssl=context)
        ready.set()
        await done.wait()
        server.close()

    with asyncio.Runner(loop_factory=lambda: loop) as runner:
        thread = threading.Thread(target=runner.run, args=[serve()])
        thread.start()
        assert ready.wait(DEADLINE)
        try:
            yield
        finally:
            loop.call_soon_threadsafe(done.set)
            thread.join()


@dataclass(frozen=True)
class SharedConsole:
    """A running console. ``log`` is its output."""

    address: str
    log: Path

    def visitor(self) -> httpx2.Client:
        """A browser without a session."""
        return httpx2.Client(base_url=self.address, verify=False, headers={"accept": "text/html"}, timeout=120)

    def signed_in(self, name: str) -> httpx2.Client:
        """Return a browser that has signed in at the issuer."""
        browser = self.visitor()
        page = browser.get("/", follow_redirects=True)
        form = re.search(r'action="([^"]+)"', page.text)
        assert form, page.text
        entered = {"prompt": "login", "login": name, "password": "x"}
        browser.post(html.unescape(form[1]), data=entered, follow_redirects=True)
        return browser


def make_teams(at: Audited, *teams: str) -> None:
    """Create teams. Each has a namespace, a cluster, and a group with all permissions there."""
    role = {"metadata": {"name": "team"}, "rules": [TEAM]}
    assert at.server.call("POST", f"{RBAC}/clusterroles", role).code == 201
    for team in teams:
        at.server.call("POST", "/api/v1/namespaces", {"metadata": {"name": team}})
        subject = {"kind": "Group", "apiGroup": "rbac.authorization.k8s.io", "name": team}
        reference = {"kind": "ClusterRole", "apiGroup": "rbac.authorization.k8s.io", "name": "team"}
        binding = {"metadata": {"name": "team"}, "subjects": [subject], "roleRef": reference}
        assert at.server.call("POST", f"{RBAC}/namespaces/{team}/rolebindings", binding).code == 201
        assert at.server.call("POST", CLUSTERS.format(team), cluster(team)).code == 201


def cluster(team: str, name: str = "") -> dict[str, Any]:
    spec = {"teamId": team, "numberOfInstances": 1, "volume": {"size": "1Gi"}, "postgresql": {"version": "18"}}
    metadata = {"name": name or f"{team}-db", "namespace": team}
    return {"apiVersion": "acid.zalan.do/v1", "kind": "postgresql", "metadata": metadata, "spec": spec}


def install(helm: Helm, place: Place, issuer: IssuerServer, more: Mapping[str, Any]) -> dict[str, Any]:
    """The console's container."""
    values = {
        "console.enabled": True,
        "console.address": place.address,
        "console.signIn": {
            "issuer": issuer.url,
            "clientID": "console",
            "clientSecret": "console",
            "authority": "issuer",
        },
        **more,
    }
    helm("upgrade", "--install", "demo", str(CHART), "-n", NAMESPACE, "--create-namespace", *helm.given(values))
    objects = yaml.load_all(helm("get", "manifest", "demo", "-n", NAMESPACE), yaml.CSafeLoader)
    (deployment,) = (one for one in objects if (one["kind"], one["metadata"]["name"]) == ("Deployment", ACCOUNT))
    container: dict[str, Any] = deployment["spec"]["template"]["spec"]["containers"][0]
    return container


@contextlib.contextmanager
def running(
    container: Mapping[str, Any], place: Place, issuer: IssuerServer, at: Audited, folder: Path
) -> Iterator[SharedConsole]:
    """Run the console as a kubelet would, but on a local port, with the files of its Secret and ConfigMap in place."""
    given = {one["name"]: one.get("value", SECRET) for one in container["env"]}
    given |= {"SERVER_PORT": str(place.port), "OIDC_CA_FILE": str(issuer.authority)}
    config = at.account_kubeconfig(folder, NAMESPACE, ACCOUNT)
    environment = {key: os.environ[key] for key in ("PATH", "HOME")} | given | {"KUBECONFIG": str(config)}
    console = SharedConsole(place.address, folder / "console.log")
    with console.log.open("w") as output:
        command = [sys.executable, "-m", "pgherd.cli", *container["args"]]
        process = subprocess.Popen(command, env=environment, stdout=output, stderr=output, text=True)
    try:
        eventually(lambda: _answers(console) or process.poll() is not None, "the console answers")
        assert process.poll() is None, console.log.read_text()
        yield console
    finally:
        end(process)


def _answers(console: SharedConsole) -> bool:
    with contextlib.suppress(httpx2.HTTPError), console.visitor() as probe:
        return probe.get("/health").status_code == 200
    return False
