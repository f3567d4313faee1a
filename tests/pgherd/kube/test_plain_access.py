"""The light client gives the same results as the full one."""

from __future__ import annotations

import asyncio
import base64
import ssl
import subprocess
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
import yaml

from pgherd.errors import Forbidden, NotFound, Unreachable
from pgherd.kube import credentials
from pgherd.kube.client import connect
from pgherd.kube.plain_connection import connect_lightly
from pgherd.kube.reader import Selection
from pgherd.kube.resources import CONFIG_MAPS, NAMESPACES
from tests.pgherd.kube.conftest import Server

Change = Callable[[dict[str, Any], dict[str, Any]], object]


@pytest.fixture(autouse=True)
def _no_proxies(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("http_proxy", "https_proxy", "all_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)


def changed(server: Server, path: Path, change: Change) -> Path:
    """The server's kubeconfig after ``change(cluster, user)``."""
    content = yaml.safe_load(server.kubeconfig.read_text())
    change(content["clusters"][0]["cluster"], content["users"][0]["user"])
    path.write_text(yaml.safe_dump(content))
    return path


async def test_the_result_matches_the_full_client(local: Server, tmp_path: Path) -> None:
    def into_a_file(_cluster: dict[str, Any], user: dict[str, Any]) -> None:
        (tmp_path / "token").write_text(user.pop("token") + "\n")
        user["tokenFile"] = "token"

    for path in (local.kubeconfig, changed(local, tmp_path / "with-file", into_a_file)):
        kube = await connect(path)
        async with connect_lightly(path, None) as (light, _):
            assert await light.list(NAMESPACES) == await kube.list(NAMESPACES)
            assert await light.list(CONFIG_MAPS, Selection("default", "a=b, c")) == []
            assert await light.server_version() == await kube.server_version()
            with pytest.raises(NotFound, match="no-such"):
                await light.get(NAMESPACES.at("", "no-such"))
        await kube.close()


async def test_a_wrong_token_is_refused_and_not_shown(local: Server, tmp_path: Path) -> None:
    path = changed(local, tmp_path / "wrong", lambda _, user: user.update(token="unknown-token"))
    assert "unknown-token" not in repr(vars(await credentials.load(path)))
    async with connect_lightly(path, None) as (light, _):
        with pytest.raises(Forbidden) as caught:
            await light.list(NAMESPACES)
    assert "unknown-token" not in str(caught.value)


def make_certificate(folder: Path) -> None:
    subject = ["-subj", "/CN=127.0.0.1", "-addext", "subjectAltName=IP:127.0.0.1"]
    files = ["-keyout", str(folder / "key"), "-out", str(folder / "certificate")]
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    subprocess.run([*command, *subject, *files], check=True, capture_output=True)


@asynccontextmanager
async def server_with_certificates(folder: Path, answer: bytes) -> AsyncIterator[tuple[str, bytes]]:
    """Run a server that requires a client certificate. Yield its URL, and the certificate with its key."""
    make_certificate(folder)
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=str(folder / "certificate"))
    tls.load_cert_chain(folder / "certificate", folder / "key")
    tls.verify_mode = ssl.CERT_REQUIRED

    async def serve(incoming: asyncio.StreamReader, outgoing: asyncio.StreamWriter) -> None:
        await incoming.readuntil(b"\r\n\r\n")
        outgoing.write(answer)
        outgoing.close()

    server = await asyncio.start_server(serve, "127.0.0.1", 0, ssl=tls)
    async with server:
        yield f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}", (folder / "certificate").read_bytes()


CHUNKED = b'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n16\r\n{"gitVersion": "v1.37"\r\n1\r\n}\r\n0\r\n\r\n'


@pytest.mark.parametrize("whole", [True, False])
async def test_certificates_are_verified_and_a_truncated_response_is_an_error(
    local: Server, tmp_path: Path, whole: bool
) -> None:
    async with server_with_certificates(tmp_path, CHUNKED if whole else CHUNKED[:-10]) as (url, certificate):
        encoded = base64.b64encode(certificate).decode()

        def change(cluster: dict[str, Any], user: dict[str, Any]) -> None:
            cluster.update({"server": url, "certificate-authority-data": encoded})
            user.clear()
            user.update({"client-certificate-data": encoded, "client-key": "key"})

        path = changed(local, tmp_path / "certificates", change)
        async with connect_lightly(path, None) as (light, _):
            if whole:
                assert await light.server_version() == "v1.37"
                return
            with pytest.raises(Unreachable, match="truncated"):
                await light.server_version()
