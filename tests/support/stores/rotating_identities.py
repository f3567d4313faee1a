"""The token services of AWS, Azure and Google as a pod sees them, with short-lived tokens.

Kubernetes regularly replaces a pod's token file. A service exchanges the token for store credentials, which soon
expire. Here both depend on counts instead of time. The token changes after ``ROTATE`` credentials, and credentials
expire once ``LIVE`` newer ones were issued. Each service listens on 127.0.0.1.
"""

from __future__ import annotations

import json
import ssl
import threading
import urllib.parse
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import ClassVar

from tests.support.stores.object_stores import HOST, make_certificates

ROTATE = 5
LIVE = 20
"""More than the number of concurrent requests of one backup."""
ROLE = "arn:aws:iam::123456789012:role/archive"
TENANT = "a-tenant"


@dataclass
class Identity:
    """``token_file`` is what Kubernetes writes; ``given`` counts the credentials."""

    token_file: Path
    given: int = 0
    rotations: int = 0
    refused: list[str] = field(default_factory=list)
    lock: threading.Lock = field(default_factory=threading.Lock)

    def __post_init__(self) -> None:
        self.token_file.write_text("token-0")

    def exchange(self, token: str | None) -> str:
        """Return new credentials for the pod's token, or "" for an outdated one. None means that no token is needed."""
        with self.lock:
            # A client may have read the file just before it was replaced.
            if token is not None and token not in {f"token-{self.rotations}", f"token-{self.rotations - 1}"}:
                self.refused.append(token)
                return ""
            self.given += 1
            if self.given % ROTATE == 0:
                self.rotations += 1
                following = self.token_file.with_suffix(".new")
                following.write_text(f"token-{self.rotations}")
                following.replace(self.token_file)
            return f"credentials-{self.given}"

    def accepts(self, credentials: str) -> bool:
        """True for credentials of this identity that have not expired."""
        number = credentials.rpartition("credentials-")[2]
        return number.isdecimal() and self.given - int(number) <= LIVE


class _Service(BaseHTTPRequestHandler):
    """The services of all clouds; the path tells which one is asked."""

    protocol_version = "HTTP/1.1"
    identity: ClassVar[Identity]

    def log_message(self, *_: object) -> None:
        """Suppress the request log."""

    def do_GET(self) -> None:
        if self.path == "/v1/credentials":
            self._answer(self._aws(self.identity.exchange(self.headers.get("Authorization", ""))))
        elif self.path.startswith("/computeMetadata/v1/instance/service-accounts/default/token"):
            self._answer({"access_token": self.identity.exchange(None), "expires_in": 0, "token_type": "Bearer"})
        elif self.path.startswith("/metadata/identity/oauth2/token"):
            known = "client_id=assigned" in self.path
            now = str(int(datetime.now(UTC).timestamp()))
            self._answer({"access_token": self.identity.exchange(None if known else ""), "expires_on": now})
        else:
            self._answer({})

    def do_POST(self) -> None:
        form = self.rfile.read(int(self.headers.get("Content-Length") or 0)).decode()
        asked = dict(urllib.parse.parse_qsl(f"{urllib.parse.urlsplit(self.path).query}&{form}"))
        if asked.get("Action") == "AssumeRoleWithWebIdentity" and asked["RoleArn"] == ROLE:
            facts = self._aws(self.identity.exchange(asked["WebIdentityToken"]))
            names = {"Token": "SessionToken"}
            text = "".join(
                f"<{names.get(name, name)}>{value}</{names.get(name, name)}>" for name, value in facts.items()
            )
            for element in ("Credentials", "AssumeRoleWithWebIdentityResult", "AssumeRoleWithWebIdentityResponse"):
                text = f"<{element}>{text}</{element}>"
            self._answer(text if facts else {})
        elif self.path == f"/{TENANT}/oauth2/v2.0/token":
            self._answer({"access_token": self.identity.exchange(asked["client_assertion"]), "expires_in": 0})
        elif self.path == "/v1/token":
            self._answer({"access_token": self.identity.exchange(asked["subject_token"]), "expires_in": 0})
        elif self.path == "/impersonate" and self.identity.accepts(self.headers["Authorization"]):
            token = self.identity.exchange(None)
            self._answer({"accessToken": token, "expireTime": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"})
        else:
            self._answer({})

    @staticmethod
    def _aws(credentials: str) -> dict[str, str]:
        if not credentials:
            return {}
        keys = {"AccessKeyId": credentials, "SecretAccessKey": "secret", "Token": "session"}
        return {**keys, "Expiration": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"}

    def _answer(self, content: Mapping[str, object] | str) -> None:
        body = content.encode() if isinstance(content, str) else json.dumps(content).encode()
        self.send_response(200 if content and not (isinstance(content, dict) and "" in content.values()) else 403)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


@contextmanager
def identity(folder: Path) -> Iterator[tuple[Identity, str, str]]:
    """Yield a pod's identity, and its services' addresses without and with TLS. The CA is ``folder/authority.crt``."""

    class Service(_Service):
        identity = Identity(folder / "token")

    make_certificates(folder, HOST)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(folder / "server.crt", folder / "server.key")
    with ExitStack() as servers:
        ports = []
        for tls in (None, context):
            server = servers.enter_context(ThreadingHTTPServer((HOST, 0), Service))
            if tls:
                server.socket = tls.wrap_socket(server.socket, server_side=True)
            thread = threading.Thread(target=server.serve_forever, args=(0.05,))
            thread.start()
            servers.callback(thread.join)
            servers.callback(server.shutdown)
            ports.append(server.server_port)
        yield Service.identity, f"http://{HOST}:{ports[0]}", f"https://{HOST}:{ports[1]}"


class Blobs(BaseHTTPRequestHandler):
    """The part of Azure Storage that a backup uses, in memory. Azurite accepts no tokens without TLS."""

    protocol_version = "HTTP/1.1"
    stored: ClassVar[dict[str, bytes]]

    def log_message(self, *_: object) -> None:
        """Suppress the request log."""

    def do_PUT(self) -> None:
        url = urllib.parse.urlsplit(self.path)
        query = dict(urllib.parse.parse_qsl(url.query))
        content = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        if query.get("comp") == "block":
            self.stored[query["blockid"]] = content
        elif query.get("comp") == "blocklist":
            names = [part.partition("</")[0] for part in content.decode().split("<Uncommitted>")[1:]]
            self.stored[url.path] = b"".join(self.stored.pop(name) for name in names)
        elif self.headers.get("If-None-Match") and url.path in self.stored:
            self._answer(409, b"<Error><Code>BlobAlreadyExists</Code></Error>")
            return
        else:
            self.stored[url.path] = content
        self._answer(201)

    def do_GET(self) -> None:
        url = urllib.parse.urlsplit(self.path)
        query = dict(urllib.parse.parse_qsl(url.query))
        if query.get("comp") == "list":
            self._answer(200, self._list(query.get("prefix", "")))
        elif url.path in self.stored:
            self._download(self.stored[url.path])
        else:
            self._answer(404, b"<Error><Code>BlobNotFound</Code></Error>")

    do_HEAD = do_GET  # noqa: N815  # The library finds methods by these names.

    def _download(self, content: bytes) -> None:
        if "Range" not in self.headers:
            self._answer(200, content)
            return
        first, _, last = self.headers["Range"].removeprefix("bytes=").partition("-")
        part = content[int(first) : int(last or len(content)) + 1]
        self._answer(206, part, f"bytes {first}-{int(first) + len(part) - 1}/{len(content)}")

    def _list(self, prefix: str) -> bytes:
        container = urllib.parse.urlsplit(self.path).path.rstrip("/") + "/"
        facts = (
            "<Last-Modified>Mon, 01 Jan 2035 00:00:00 GMT</Last-Modified><Etag>1</Etag><Content-Type>x</Content-Type>"
        )
        blobs = "".join(
            f"<Blob><Name>{name.removeprefix(container)}</Name><Properties>{facts}"
            f"<Content-Length>{len(content)}</Content-Length></Properties></Blob>"
            for name, content in sorted(self.stored.items())
            if name.startswith(container + prefix)
        )
        return f"<EnumerationResults><Blobs>{blobs}</Blobs></EnumerationResults>".encode()

    def _answer(self, status: int, content: bytes = b"", span: str = "") -> None:
        self.send_response(status)
        if span:
            self.send_header("Content-Range", span)
        self.send_header("Last-Modified", "Mon, 01 Jan 2035 00:00:00 GMT")
        self.send_header("ETag", '"1"')
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(content)


@contextmanager
def blobs() -> Iterator[str]:
    """The address of an empty storage account."""

    class Handler(Blobs):
        stored: ClassVar[dict[str, bytes]] = {}

    with ThreadingHTTPServer((HOST, 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.05,))
        thread.start()
        yield f"http://{HOST}:{server.server_port}"
        server.shutdown()
        thread.join()
