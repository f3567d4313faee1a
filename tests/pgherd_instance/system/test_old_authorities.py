"""Clients trust an old CA, and still no other. Older interpreters get the strict defaults of Python 3.13 here."""

from __future__ import annotations

import ssl
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from types import SimpleNamespace

import pytest
import urllib3
from urllib3.util import ssl_

from pgarchive.system.network import opener
from pgherd_instance.system import old_authorities
from tests.support.servers.old_authority import server_context, write_certificates


class Empty(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response_only(204)
        self.end_headers()


@pytest.fixture
def url(tmp_path: Path) -> Iterator[str]:
    with HTTPServer(("127.0.0.1", 0), Empty) as server:
        server.socket = server_context(write_certificates(tmp_path)).wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"https://127.0.0.1:{server.server_port}"
        server.shutdown()


def test_the_pools_of_patroni(url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ssl_, "sys", SimpleNamespace(version_info=(3, 13)))
    monkeypatch.setattr(ssl_, "VERIFY_X509_STRICT", ssl.VERIFY_X509_STRICT)

    def status(folder: Path) -> int:
        with urllib3.PoolManager(ca_certs=str(folder / "ca.crt"), retries=False) as pool:
            return pool.request("GET", url).status

    with pytest.raises(urllib3.exceptions.SSLError, match="CERTIFICATE_VERIFY_FAILED"):
        status(tmp_path)
    old_authorities.accept()
    assert status(tmp_path) == 204
    with pytest.raises(urllib3.exceptions.SSLError, match="CERTIFICATE_VERIFY_FAILED"):
        status(write_certificates(tmp_path / "other"))


def test_the_standard_library(url: str, tmp_path: Path) -> None:
    strict = ssl.create_default_context(cafile=tmp_path / "ca.crt")
    strict.verify_flags |= ssl.VERIFY_X509_STRICT
    with opener(url, context=strict).open(url) as answer:
        assert answer.status == 204
    with pytest.raises(OSError, match="CERTIFICATE_VERIFY_FAILED"):
        opener(url).open(url)
