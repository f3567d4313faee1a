"""A token service for ``PAM_OAUTH2``: an HTTPS endpoint that returns the owner of a token."""

from __future__ import annotations

import asyncio
import json
import ssl
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

from pgherd.certificates import make_pair, server_extensions

EMPLOYEE = {"uid": "mira", "realm": "/employees"}
PEOPLE: Mapping[str, Mapping[str, str]] = {
    "mira's & of=today": EMPLOYEE,
    "a program's": {"uid": "mira", "realm": "/services"},
}
"""Token → the service's response."""


@dataclass(frozen=True)
class Provider:
    """``authorities`` is the file that a client has to trust."""

    port: int
    authorities: Path

    @property
    def configuration(self) -> str:
        """Return the value for ``pam_configuration``."""
        return f"https://127.0.0.1:{self.port}/tokeninfo?access_token= uid realm=/employees"


class _Answers(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        address = urlsplit(self.path)
        person = PEOPLE.get(parse_qs(address.query).get("access_token", [""])[0])
        status = 302 if address.path == "/moved" else 200 if person else 400
        body = json.dumps(person or {"error": "invalid_request"}).encode()
        self.send_response(status)
        self.send_header("Location", self.path.replace("/moved", "/tokeninfo"))
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        """Suppress the request log."""


@contextmanager
def token_provider(folder: Path) -> Iterator[Provider]:
    pair = asyncio.run(make_pair("provider", server_extensions(["127.0.0.1"]), timedelta(days=2)))
    certificate, both = folder / "provider.crt", folder / "provider.pem"
    certificate.write_text(pair.certificate)
    both.write_text(pair.certificate + pair.key.reveal())
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(both)
    with ThreadingHTTPServer(("127.0.0.1", 0), _Answers) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever, args=(0.05,))
        thread.start()
        yield Provider(server.server_port, certificate)
        server.shutdown()
        thread.join()
