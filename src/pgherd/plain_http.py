"""HTTP/1.1 with asyncio and h11, for short-lived commands.

Importing aiohttp takes longer than the rest of ``pgherd get`` (benchmarks/README.md). There are no proxies, redirects
or compression here. Callers set the timeouts. Only the URL decides whether a connection uses TLS.

``http.client`` would need threads, which a timeout cannot cancel, and which must not share the TLS of a WebSocket.
"""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Iterable, Mapping
from contextlib import closing
from dataclasses import dataclass
from ipaddress import ip_address
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

if TYPE_CHECKING:
    import h11

CONNECT_WITHIN = 10.0
"""Seconds, TLS included."""
SWITCHING_PROTOCOLS = 101
REDIRECTS = (301, 302, 303, 307, 308)
BLOCK = 1 << 16
"""Bytes in one read."""
_PORTS = {"http": 80, "https": 443}


@dataclass(frozen=True)
class Origin:
    """The server that a URL names."""

    host: str
    port: int
    has_tls: bool

    @classmethod
    def of(cls, url: str) -> Origin:
        """Parse a URL. Raises ValueError. Its message omits the URL, which may have a password."""
        parts = urlsplit(url)
        if parts.scheme not in _PORTS:
            raise ValueError("the URL begins with neither https:// nor http://")
        if not parts.hostname:
            raise ValueError("the URL has no host")
        try:
            port = parts.port
        except ValueError:
            raise ValueError("the URL's port is no number up to 65535") from None
        return cls(parts.hostname, _PORTS[parts.scheme] if port is None else port, parts.scheme == "https")

    @property
    def is_private(self) -> bool:
        """True if a request cannot be read on a network, because it uses TLS or stays on this machine."""
        try:
            return self.has_tls or ip_address(self.host).is_loopback
        except ValueError:
            return self.host == "localhost"


@dataclass(frozen=True)
class Answer:
    """``status`` is the HTTP status, whatever it is. The names of ``headers`` are spelled like ``Retry-After``.

    After a switch of protocols, ``body`` has the first bytes of the new protocol.
    """

    status: int
    headers: Mapping[str, str]
    body: bytes


async def http_get(url: str, headers: Mapping[str, str]) -> Answer:
    """Fetch the whole response on a new connection. Raises OSError for a redirect, or without a valid response."""
    with closing(await HttpConnection.open(url)) as connection:
        answer = await connection.request("GET", url, {"Connection": "close", **headers}.items())
    if answer.status in REDIRECTS:
        raise ConnectionError(redirection(answer.headers))
    return answer


def redirection(headers: Mapping[str, str]) -> str:
    """Describe a redirect. The target's query is omitted, because it may have a credential."""
    target = headers.get("Location", "").partition("?")[0] or "another address"
    return f"the server redirects to {target}, and pgherd follows no redirects"


def _system_trust() -> ssl.SSLContext:
    from pgarchive.system.network import trust  # it imports urllib.request, which few commands need

    return trust()


class HttpConnection:
    """A connection for one request at a time."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader, self.writer = reader, writer

    @classmethod
    async def open(cls, url: str, tls: ssl.SSLContext | None = None, name: str = "") -> HttpConnection:
        """Connect to the URL's server. Raises OSError.

        Without ``tls``, https trusts the system's CAs. ``name`` replaces the URL's host in the TLS handshake.
        """
        try:
            origin = Origin.of(url)
        except ValueError as error:
            raise ConnectionError(str(error)) from None
        tls = (tls or _system_trust()) if origin.has_tls else None
        verified_name = (name or origin.host) if tls else None
        async with asyncio.timeout(CONNECT_WITHIN):
            return cls(*await asyncio.open_connection(origin.host, origin.port, ssl=tls, server_hostname=verified_name))

    @property
    def tls(self) -> ssl.SSLContext | None:
        context: ssl.SSLContext | None = self.writer.get_extra_info("sslcontext")
        return context

    @property
    def is_open(self) -> bool:
        return not (self.writer.is_closing() or self.reader.at_eof())

    def close(self) -> None:
        self.writer.transport.abort()

    async def request(self, method: str, url: str, headers: Iterable[tuple[str, str]], body: bytes = b"") -> Answer:
        """Raises OSError if there is no valid response. After any exception, the connection must be closed."""
        import h11  # the users of aiohttp import this module only for its constants

        parts = urlsplit(url)
        target = f"{parts.path or '/'}?{parts.query}" if parts.query else parts.path or "/"
        fields = [("Host", parts.netloc), *headers, *([("Content-Length", str(len(body)))] if body else [])]
        encoded = [(name.encode(), value.encode()) for name, value in fields]  # h11 would accept only ASCII
        http = h11.Connection(h11.CLIENT, max_incomplete_event_size=BLOCK)
        try:
            head = h11.Request(method=method, target=target.encode(), headers=encoded)
            self.writer.write(http.send(head) + http.send(h11.Data(body)) + http.send(h11.EndOfMessage()))
            return await self._answer(http)
        except h11.ProtocolError as error:  # its text can quote a token
            raise ConnectionError(f"the message is truncated or not HTTP: {type(error).__name__}") from None

    async def _answer(self, http: h11.Connection) -> Answer:
        import h11

        body = bytearray()
        while http.their_state in (h11.SEND_RESPONSE, h11.SEND_BODY):
            event = http.next_event()
            if event is h11.NEED_DATA:
                http.receive_data(await self.reader.read(BLOCK))
            elif isinstance(event, h11.Data):
                body += event.data
            elif isinstance(event, h11.Response | h11.InformationalResponse):
                head = event
        if http.their_state is h11.MUST_CLOSE:
            self.close()
        if http.their_state is h11.SWITCHED_PROTOCOL:
            body += http.trailing_data[0]
        headers = {name.decode().title(): value.decode("latin-1") for name, value in head.headers}
        return Answer(head.status_code, headers, bytes(body))
