"""Both clients read each kubeconfig of the table as kubectl does, for requests and for WebSockets."""

from __future__ import annotations

import asyncio
import base64
import json
import os
import re
import shutil
import sys
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from pgherd.errors import Forbidden, Overloaded, PgherdError
from pgherd.kube import credentials, throttling
from pgherd.kube.call import Call
from pgherd.kube.client import connect
from pgherd.kube.light_client import Transport
from pgherd.kube.plain_connection import connect_lightly
from tests.pgherd.kube.kubeconfigs import cases
from tests.pgherd.kube.kubeconfigs.cases import ACCEPTED, REFUSED, TOLERATED, UNSUPPORTED, Case, bearer, plugin
from tests.pgherd.kube.kubeconfigs.witness import REFRESHED, Witness, running_witness, write_files
from tests.support.kube.kubectl import kubectl_path

__all__ = ["kubectl_path"]

WHO_AM_I = Call("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", "who am I", body={})
Client = Callable[[], AbstractAsyncContextManager[Transport]]


@asynccontextmanager
async def light() -> AsyncIterator[Transport]:
    async with connect_lightly(None, None) as (client, _):
        yield client.connection


@asynccontextmanager
async def full() -> AsyncIterator[Transport]:
    kube = await connect(is_patient=True)
    try:
        yield kube.connection
    finally:
        await kube.close()


def seen_in(review: bytes) -> dict[str, str]:
    return {name: value for name, (value,) in json.loads(review)["status"]["userInfo"].get("extra", {}).items()}


async def by_request(client: Transport) -> dict[str, str]:
    return seen_in(await client.fetch(WHO_AM_I))


async def by_socket(client: Transport) -> dict[str, str]:
    async with client.socket(WHO_AM_I.path, []) as socket:
        return seen_in((await anext(socket)).data)


each_client = pytest.mark.parametrize("client", [light, full])
each_way = pytest.mark.parametrize("ask", [by_request, by_socket])


@dataclass
class Desk:
    """A user's folder and environment."""

    folder: Path
    witness: Witness
    monkeypatch: pytest.MonkeyPatch

    def use(self, case: Case) -> None:
        files = {self.folder / "config": cases.document(case.cluster, case.user)}
        if case.before is not None:
            files = {self.folder / "foreign/config": case.before, **files}
        for file, content in files.items():
            file.write_text(self._filled(json.dumps(content)) if content else "")
        self.monkeypatch.setenv("KUBECONFIG", os.pathsep.join(map(str, [self.folder / "absent", *files])))
        for name, value in case.variables.items():
            self.monkeypatch.setenv(name, self._filled(value))

    def _filled(self, text: str) -> str:
        def value(found: re.Match[str]) -> str:
            name = found[1]
            return self.witness.addresses.get(name) or base64.b64encode((self.folder / name).read_bytes()).decode()

        return re.sub(r"<([a-z.]+)>", value, text)

    def add_output(self, name: str, **status: str) -> None:
        output = {"apiVersion": cases.V1, "kind": "ExecCredential", "status": status}
        (self.folder / f"{name}.json").write_text(json.dumps(output))

    def certificate(self, name: str) -> dict[str, str]:
        certificate, key = ((self.folder / f"{name}.{kind}").read_text() for kind in ("crt", "key"))
        return {"clientCertificateData": certificate, "clientKeyData": key}

    def take_plugin_requests(self) -> list[tuple[Any, str]]:
        """Return what the plugin has got since the last call: its request, and its variable."""
        record = self.folder / "requests"
        lines = record.read_text().splitlines() if record.exists() else []
        record.unlink(missing_ok=True)
        return [(json.loads(request), greeting) for request, _, greeting in (line.rpartition(" ") for line in lines)]

    async def run(self, *command: str | Path) -> tuple[int | None, bytes, bytes]:
        pipe = asyncio.subprocess.PIPE
        process = await asyncio.create_subprocess_exec(
            *command, stdin=asyncio.subprocess.DEVNULL, stdout=pipe, stderr=pipe
        )
        out, err = await process.communicate()
        return process.returncode, out, err

    async def by_kubectl(self, kubectl: Path) -> dict[str, str] | None:
        """Return what the witness sees of kubectl; None if kubectl fails."""
        status, out, err = await self.run(kubectl, "auth", "whoami", "-o", "json")
        sys.stderr.write(err.decode())
        return None if status else seen_in(out)


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return write_files(tmp_path_factory.mktemp("kubeconfigs"))


@pytest.fixture
async def desk(files: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Desk]:
    folder = shutil.copytree(files, tmp_path / "desk")
    (folder / "token").write_text("from-file\n")
    (folder / "bin").mkdir()
    (folder / "bin/login").write_text(cases.PLUGIN)
    (folder / "bin/login").chmod(0o755)
    for name in [name for name in os.environ if name.lower().endswith("_proxy") or name.startswith("KUBERNETES_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("PATH", str(folder / "bin"), prepend=os.pathsep)
    async with running_witness(files) as witness:
        made = Desk(folder, witness, monkeypatch)
        made.add_output("token", token="from-plugin")
        made.add_output("certificate", **made.certificate("ada"))
        made.add_output("both", token="from-plugin", **made.certificate("ada"))
        made.add_output("nothing")
        yield made


@pytest.mark.system
@pytest.mark.parametrize("name", [*ACCEPTED, *TOLERATED])
async def test_both_clients_arrive_as_kubectl_does(desk: Desk, kubectl_path: Path, name: str) -> None:
    case = (ACCEPTED | TOLERATED)[name]
    desk.use(case)
    assert await desk.by_kubectl(kubectl_path) == (case.expected if name in ACCEPTED else None)
    requests = desk.take_plugin_requests()
    for client in (light, full):
        async with client() as connection:
            assert await by_request(connection) == await by_socket(connection) == case.expected
        assert desk.take_plugin_requests() == requests or name in TOLERATED


@pytest.mark.system
@pytest.mark.parametrize("name", [*REFUSED, *UNSUPPORTED])
async def test_a_refusal_names_its_cause_and_no_secret(desk: Desk, kubectl_path: Path, name: str) -> None:
    case = (REFUSED | UNSUPPORTED)[name]
    desk.use(case)
    assert (await desk.by_kubectl(kubectl_path) is None) == (name in REFUSED)
    for client in (light, full):
        for ask in (by_request, by_socket):
            with pytest.raises(PgherdError, match=str(case.expected)) as caught:
                async with client() as connection:
                    await ask(connection)
            assert "hidden" not in str(caught.value)


@each_client
@each_way
@pytest.mark.parametrize("kind", ["token", "certificate"])
async def test_a_plugin_is_asked_once_more_after_a_401(desk: Desk, client: Client, ask: Any, kind: str) -> None:
    desk.add_output("refused", **({"token": "expired"} if kind == "token" else desk.certificate("expired")))
    desk.use(Case({}, plugin("refused", kind)))
    expected = bearer("from-plugin") if kind == "token" else {"certificate": "ada"}
    async with client() as connection:
        assert await asyncio.gather(*(ask(connection) for _ in range(3))) == [expected] * 3
    assert len(desk.take_plugin_requests()) == 2


@each_client
@pytest.mark.parametrize(("seconds", "runs"), [(-1, 2), (55, 1)])
async def test_a_plugin_is_asked_again_only_when_its_token_ends(
    desk: Desk, client: Client, seconds: int, runs: int
) -> None:
    end = datetime.now(UTC) + timedelta(seconds=seconds)
    desk.add_output("brief", token="brief", expirationTimestamp=end.isoformat())
    desk.use(Case({}, plugin("brief", "token")))
    async with client() as connection:
        seen = await asyncio.gather(*(by_request(connection) for _ in range(3)))
    assert seen == [bearer("brief" if runs == 1 else "from-plugin")] * 3
    assert len(desk.take_plugin_requests()) == runs


@each_client
async def test_a_failed_renewal_keeps_the_earlier_token(
    desk: Desk, client: Client, caplog: pytest.LogCaptureFixture
) -> None:
    desk.add_output("brief", token="brief", expirationTimestamp=datetime.now(UTC).isoformat())
    desk.use(Case({}, plugin("brief", "absent")))
    async with client() as connection:
        assert await by_request(connection) == bearer("brief")
    assert "exited with 1" in caplog.text


@pytest.mark.system
@pytest.mark.parametrize("secret", ["", "b"])
async def test_an_expired_oidc_token_is_refreshed(desk: Desk, kubectl_path: Path, secret: str) -> None:
    ended_in_1970 = "e30.eyJleHAiOjEwMDB9.c2ln"
    issuer = {"idp-issuer-url": "https://<server>/issuer", "idp-certificate-authority-data": "<ca.crt>"}
    config = {**cases.OIDC, **issuer, "id-token": ended_in_1970, "refresh-token": "first", "client-secret": secret}
    desk.use(Case({}, {"auth-provider": {"name": "oidc", "config": config}}))
    for client in (light, full):
        async with client() as connection:
            assert await by_request(connection) == bearer(REFRESHED)
    assert await desk.by_kubectl(kubectl_path) == bearer(REFRESHED)


@each_client
async def test_a_token_file_is_read_again_after_a_401(desk: Desk, client: Client) -> None:
    (desk.folder / "token").write_text("expired")
    desk.use(Case({}, {"tokenFile": "token"}))
    async with client() as connection:
        with pytest.raises(Forbidden):
            await by_request(connection)
        (desk.folder / "token").write_text("rotated")
        assert await by_request(connection) == bearer("rotated")


@each_client
async def test_a_pod_follows_the_token_of_its_service_account(desk: Desk, client: Client) -> None:
    host, port = desk.witness.addresses["server"].split(":")
    desk.monkeypatch.delenv("KUBECONFIG", raising=False)
    desk.monkeypatch.setenv("KUBERNETES_SERVICE_HOST", host)
    desk.monkeypatch.setenv("KUBERNETES_SERVICE_PORT", port)
    desk.monkeypatch.setattr(credentials, "ACCOUNT", desk.folder)
    desk.monkeypatch.setattr("pgherd.kube.logins.FILES_LAST", timedelta(0))
    (desk.folder / "namespace").write_text("shop\n")
    loaded = await credentials.load()
    assert (loaded.in_pod, loaded.namespace) == (True, "shop")
    async with client() as connection:
        assert await by_request(connection) == bearer("from-file")
        (desk.folder / "token").write_text("rotated")
        assert await by_request(connection) == bearer("rotated")


@each_client
@each_way
async def test_a_command_repeats_a_throttled_request(desk: Desk, client: Client, ask: Any) -> None:
    desk.use(Case({}))
    async with client() as connection:
        desk.witness.throttled = throttling.REPEATS
        assert await ask(connection) == bearer()
        desk.witness.throttled = throttling.REPEATS + 1
        with pytest.raises(Overloaded):
            await ask(connection)


@pytest.mark.system
async def test_kubectl_repeats_a_throttled_request_as_often(desk: Desk, kubectl_path: Path) -> None:
    desk.use(Case({}))
    desk.witness.throttled = throttling.REPEATS
    assert await desk.by_kubectl(kubectl_path) == bearer()


async def test_a_proxy_gets_no_token_without_tls(desk: Desk) -> None:
    desk.use(Case({}, cluster={"server": "http://<server>", "proxy-url": "http://<http>"}))
    assert (await (await credentials.load()).current()).authorization == ""


@pytest.mark.system
async def test_a_quick_command_stays_quick_with_a_plugin_and_several_files(desk: Desk) -> None:
    desk.use(Case({}, plugin("token"), before={}, variables={"HTTPS_PROXY": "<http>"}))
    _, _, err = await desk.run(sys.executable, "-X", "importtime", "-m", "pgherd.cli", "get")
    imported = {line.rpartition("|")[2].strip() for line in err.decode().splitlines()}
    assert len(desk.take_plugin_requests()) == 1
    assert "pgherd.kube.plain_connection" in imported
    assert not imported & {"aiohttp", "kubernetes.aio.client", "pydantic"}
