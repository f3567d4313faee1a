"""The official client's connection pool, with pgherd's TLS context and a way through SOCKS5 proxies."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Callable
from typing import Any

import aiohttp
from aiohttp.client_proto import ResponseHandler
from multidict import CIMultiDict
from yarl import URL

from pgherd.kube.api_errors import refusal
from pgherd.kube.api_server import ApiServer, Proxy
from pgherd.kube.official import Configuration, RESTClientObject
from pgherd.kube.socks import open_tunnel
from pgherd.kube.websocket import PROTOCOLS
from pgherd.plain_http import CONNECT_WITHIN, REDIRECTS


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
            tunnel = await open_tunnel(self._proxy, host, port)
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
