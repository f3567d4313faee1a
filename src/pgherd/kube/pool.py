"""The official client's connection pool, with pgherd's TLS context and a way through SOCKS5 proxies."""

from __future__ import annotations

import asyncio
import os
import socket
import ssl
from collections.abc import Callable
from contextlib import closing, nullcontext
from ipaddress import ip_address
from typing import TYPE_CHECKING, Any

from multidict import CIMultiDict
from yarl import URL

from pgherd.http_library import aiohttp, without_system_authorities
from pgherd.kube.api_errors import refusal
from pgherd.kube.api_server import ApiServer, Proxy
from pgherd.kube.official import Configuration, RESTClientObject
from pgherd.kube.websocket import PROTOCOLS
from pgherd.plain_http import CONNECT_WITHIN, REDIRECTS

if TYPE_CHECKING:
    from aiohttp.client_proto import ResponseHandler

_SOCKS_VERSION, _CONNECT = 5, 1
_NO_LOGIN, _PASSWORD = 0, 2
_IPV4, _NAME, _IPV6 = 1, 3, 4
_SOCKS_REFUSALS = {
    2: "its rules forbid the connection",
    3: "the network is unreachable",
    4: "the host is unreachable",
    5: "the connection is refused",
    6: "the connection timed out",
}


class Pool(RESTClientObject):
    """Connections that all have the same client certificate."""

    def __init__(self, server: ApiServer, tls: ssl.SSLContext | None) -> None:
        configuration = Configuration(host=server.url, ca_cert_data=server.authority or None)
        configuration.connection_pool_maxsize = 0  # unlimited: each watch holds a connection
        configuration.tls_server_name = server.name if tls and server.name else None
        configuration.proxy = server.proxy.url if server.proxy and not server.proxy.is_socks else None
        configuration.client_session_kwargs = {
            "trust_env": False,
            "cookie_jar": aiohttp.DummyCookieJar(),
            "middlewares": (_refuse_redirect,),
        }
        # The official client builds a context of its own. Without TLS and without a proxy, nothing uses it.
        with nullcontext() if server.has_tls or server.proxy else without_system_authorities():
            super().__init__(configuration)
        self.ssl_context = tls or self.ssl_context
        self._server = server

    async def open_socket(self, url: URL, headers: CIMultiDict[str]) -> aiohttp.ClientWebSocketResponse:
        """Open a WebSocket. The official client's supports only protocol v4 and no proxies."""
        self.pool_manager = self.pool_manager or self._create_pool_manager()
        return await self.pool_manager.ws_connect(
            url,
            headers=headers,
            protocols=PROTOCOLS,
            max_msg_size=0,
            # The official client adds these to each request, not to its pool.
            proxy=self.proxy,
            server_hostname=self.configuration.tls_server_name,
        )

    def _create_connector(self) -> Any:
        proxy = self._server.proxy
        if proxy is not None and proxy.is_socks:
            return _SocksConnector(proxy, self.ssl_context)
        return super()._create_connector()


class _SocksConnector(aiohttp.BaseConnector):
    _factory: Callable[[], ResponseHandler]  # type: ignore[assignment]

    def __init__(self, proxy: Proxy, tls: ssl.SSLContext) -> None:
        super().__init__(limit=0)
        self._proxy, self._tls = proxy, tls

    async def _create_connection(
        self, req: aiohttp.ClientRequest, traces: Any, timeout: aiohttp.ClientTimeout
    ) -> ResponseHandler:
        host, port = req.url.raw_host or "", req.url.port or 0
        tls, name = (self._tls, req.server_hostname or host) if req.is_ssl() else (None, None)
        async with asyncio.timeout(timeout.sock_connect or CONNECT_WITHIN):
            tunnel = await _open_tunnel(self._proxy, host, port)
            loop = asyncio.get_running_loop()
            _, handler = await loop.create_connection(self._factory, sock=tunnel, ssl=tls, server_hostname=name)
        return handler


async def _refuse_redirect(request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType) -> aiohttp.ClientResponse:
    """Raise instead of sending a body, which may be a Secret, to another address. No option covers both paths."""
    response = await send(request)
    if response.status in REDIRECTS:
        response.close()
        raise refusal(f"{request.method} {request.url.path}", response.status, b"", response.headers)
    return response


async def _open_tunnel(proxy: Proxy, host: str, port: int) -> socket.socket:
    """Return a socket that is connected to the server. Raises OSError, which names the proxy.

    It speaks SOCKS5 (RFC 1928 and 1929), as the proxy of ``ssh -D`` does. As with kubectl, the proxy resolves the
    server's name.
    """
    try:
        reader, writer = await asyncio.open_connection(proxy.host, proxy.port)
    except OSError as error:
        raise ConnectionError(f"cannot connect to {proxy}: {error}") from None
    with closing(writer):
        try:
            await _log_in(proxy, reader, writer)
            writer.write(bytes((_SOCKS_VERSION, _CONNECT, 0)) + _address(host) + port.to_bytes(2))
            await _read_reply(proxy, reader)
        except EOFError:
            raise ConnectionError(f"{proxy} has closed the connection") from None
        # The server speaks only after the client, so the reader has buffered none of its bytes.
        return socket.socket(fileno=os.dup(writer.get_extra_info("socket").fileno()))


async def _log_in(proxy: Proxy, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    user, password = proxy.login
    methods = bytes((_NO_LOGIN, _PASSWORD) if user else (_NO_LOGIN,))
    writer.write(bytes((_SOCKS_VERSION,)) + _counted(methods))
    version, method = await reader.readexactly(2)
    if version != _SOCKS_VERSION:
        raise ConnectionError(f"{proxy} does not speak SOCKS5")
    if method not in methods:
        raise ConnectionError(f"{proxy} requires a login")
    if method == _PASSWORD:
        writer.write(b"\x01" + _counted(user.encode()) + _counted(password.encode()))
        _, status = await reader.readexactly(2)
        if status:
            raise ConnectionError(f"{proxy} refuses the login")


async def _read_reply(proxy: Proxy, reader: asyncio.StreamReader) -> None:
    _, status, _, kind = await reader.readexactly(4)
    if status:
        raise ConnectionError(f"{proxy} does not reach it: {_SOCKS_REFUSALS.get(status, f'error {status}')}")
    length = {_IPV4: 4, _IPV6: 16}.get(kind) or (await reader.readexactly(1))[0]
    await reader.readexactly(length + 2)


def _address(host: str) -> bytes:
    try:
        address = ip_address(host)
    except ValueError:
        return bytes((_NAME,)) + _counted(host.encode())
    return bytes((_IPV4 if address.version == 4 else _IPV6,)) + address.packed


def _counted(field: bytes) -> bytes:
    if len(field) > 255:
        raise ConnectionError("a name or password is longer than SOCKS5 allows")
    return bytes((len(field),)) + field
