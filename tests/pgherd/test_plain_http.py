"""The URL alone decides whether a request uses TLS."""

from __future__ import annotations

import ssl
import subprocess
from pathlib import Path

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from pgherd.plain_http import http_get


async def tell_scheme(request: web.BaseRequest) -> web.Response:
    return web.Response(text=request.scheme)


@pytest.mark.parametrize("scheme", ["https", "HTTPS"])
async def test_https_is_never_sent_in_plain_text(scheme: str) -> None:
    async with RawTestServer(tell_scheme, host="127.0.0.1") as server:
        with pytest.raises(ssl.SSLError):
            await http_get(f"{scheme}://127.0.0.1:{server.port}/", {})


def self_signed(certificate: Path) -> ssl.SSLContext:
    key = certificate.with_suffix(".key")
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    subject = ["-subj", "/CN=127.0.0.1", "-addext", "subjectAltName=IP:127.0.0.1"]
    subprocess.run([*command, *subject, "-keyout", key, "-out", certificate], check=True, capture_output=True)
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(certificate, key)
    return tls


async def test_https_trusts_the_authorities_of_the_system(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    certificate = tmp_path / "certificate"
    server = RawTestServer(tell_scheme, host="127.0.0.1")
    await server.start_server(ssl=self_signed(certificate))
    async with server:
        url = f"https://127.0.0.1:{server.port}/"
        with pytest.raises(ssl.SSLCertVerificationError):
            await http_get(url, {})
        monkeypatch.setattr(
            ssl.SSLContext, "set_default_verify_paths", lambda tls: tls.load_verify_locations(certificate)
        )
        assert (await http_get(url, {})).body == b"https"


async def test_a_redirect_is_an_error() -> None:
    async def redirect(_request: web.BaseRequest) -> web.Response:
        return web.json_response({}, status=302, headers={"Location": "/login"})

    async with RawTestServer(redirect, host="127.0.0.1") as server:
        with pytest.raises(ConnectionError, match="redirects to /login"):
            await http_get(f"http://127.0.0.1:{server.port}/", {})
