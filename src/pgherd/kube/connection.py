"""The HTTP connection pool to an API server.

:class:`Connection` wraps the official client's pool and adds credential renewal, rate limiting, error mapping and
request counts. It returns raw responses; :mod:`pgherd.kube.client` decodes them.

The official client provides only credentials, TLS and the pool. Its leader election keeps leading while a request
hangs, uses wall-clock time and never releases the Lease. Its exec cannot close standard input. Credentials must be
renewed on a 401 and before they expire. Caches must detect missed deletions, silent watches and a restored etcd, and a
view takes 2.9 KiB per pod, against 48 KiB for a dict. Importing the client more than doubles the run time of a read-
only command, and its generated API classes cost 100 MiB. aiohttp's ``trust_env`` costs 600 µs per request. Tests cover
the internals of the client that pgherd relies on.
"""

from __future__ import annotations

import asyncio
import copy
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import cache

import aiohttp
from multidict import CIMultiDict
from yarl import URL

from pgherd import __version__
from pgherd.errors import Overloaded, Unreachable
from pgherd.kube.api_errors import refusal
from pgherd.kube.budget import Budget
from pgherd.kube.call import Call, TimeLimits
from pgherd.kube.credentials import Credentials
from pgherd.kube.identity import OURSELVES, Identity
from pgherd.kube.official import ApiClient
from pgherd.kube.websocket import PROTOCOLS, pinging
from pgherd.plain_http import REDIRECTS

_LOST = (aiohttp.ClientError, asyncio.TimeoutError, OSError)


class Connection:
    """The pool. ``counts`` counts requests by (method, HTTP status); status 0 means no response."""

    def __init__(self, credentials: Credentials, budget: Budget) -> None:
        configuration = credentials.configuration
        configuration.connection_pool_maxsize = 0  # unlimited: each watch holds a connection
        configuration.client_session_kwargs = {
            "trust_env": False,
            "cookie_jar": aiohttp.DummyCookieJar(),
            "middlewares": (_refuse_redirect,),
        }
        self.credentials = credentials
        self.budget = budget
        self.counts: Counter[tuple[str, int]] = Counter()
        self.identity = OURSELVES
        self._api = ApiClient(configuration)

    def acting_as(self, identity: Identity) -> Connection:
        """Return a connection for ``identity`` that shares this pool. Close only the original."""
        connection = copy.copy(self)
        connection.identity = identity
        return connection

    @property
    def server(self) -> str:
        """Base URL."""
        return self.credentials.server

    async def fetch(self, call: Call) -> bytes:
        """Send a request and return the response body.

        Raises the :class:`~pgherd.errors.KubernetesError` that matches the server's Status, or :class:`Unreachable`.
        After :class:`Unreachable`, a write may or may not have happened.
        """
        async with self.stream(call) as response:
            return await response.read()

    @asynccontextmanager
    async def stream(self, call: Call) -> AsyncIterator[aiohttp.ClientResponse]:
        """Send a request and yield the streaming response. Raises like :meth:`fetch`, also while reading."""
        try:
            response = await self._send(call)
            try:
                if response.status >= 300:
                    raise refusal(call.action, response.status, await response.read(), response.headers)
                yield response
            finally:
                response.close() if not response.content.at_eof() else response.release()
        except _LOST as error:
            self.counts[call.method, 0] += 1
            reason = str(error) or type(error).__name__
            raise Unreachable(f"{call.action}: no answer from {self.server}: {reason}") from error
        except Overloaded as error:
            if error.code == 429 and error.retry_after:
                self.budget.pause(error.retry_after)
            raise

    async def _send(self, call: Call) -> aiohttp.ClientResponse:
        self.identity.check(call)
        if not call.urgent:
            await self.budget.take()
        authorization = await self.credentials.authorization()
        response = await self._request(call, authorization)
        if await self._has_renewed(response.status, authorization):
            response.release()
            response = await self._request(call, await self.credentials.authorization())
        self.counts[call.method, response.status] += 1
        return response

    async def _request(self, call: Call, authorization: str) -> aiohttp.ClientResponse:
        headers = CIMultiDict(
            {"Accept": "application/json", "Content-Type": call.content_type, "User-Agent": f"pgherd/{__version__}"}
        )
        headers.extend(self.identity.headers(authorization, self.credentials.impersonated))
        if call.fence is not None:
            call.fence.check()
        answer = await self._api.rest_client.request(  # type: ignore[no-untyped-call]
            call.method,
            URL(self.server + call.path).with_query(call.parameters) if call.parameters else self.server + call.path,
            headers=headers,
            body=call.body,
            _request_timeout=_timeout(call.limits),
        )
        response: aiohttp.ClientResponse = answer.response
        return response

    @asynccontextmanager
    async def socket(
        self, path: str, parameters: list[tuple[str, str]], *, reads: bool = False
    ) -> AsyncIterator[aiohttp.ClientWebSocketResponse]:
        """Open a WebSocket on this pool. Set ``reads`` if the command that it runs is read-only.

        The official client's WebSocket supports only protocol v4 and no proxies.
        """
        self.identity.check(Call("GET" if reads else "CONNECT", path, f"connect {path}"))
        await self.budget.take()
        try:
            async with await self._open_socket(URL(self.server + path).with_query(parameters)) as socket:
                with pinging(socket):
                    yield socket
        except aiohttp.WSServerHandshakeError as error:
            raise refusal(f"connect {path}", error.status, error.message.encode(), {}) from None
        except _LOST as error:
            raise Unreachable(f"connect {path}: no answer from {self.server}: {error}") from error

    async def _open_socket(self, url: URL) -> aiohttp.ClientWebSocketResponse:
        authorization = await self.credentials.authorization()
        try:
            return await self._handshake(url, authorization)
        except aiohttp.WSServerHandshakeError as error:
            if not await self._has_renewed(error.status, authorization):
                raise
        return await self._handshake(url, await self.credentials.authorization())

    async def _handshake(self, url: URL, authorization: str) -> aiohttp.ClientWebSocketResponse:
        rest_client = self._api.rest_client
        if rest_client.pool_manager is None:
            rest_client.pool_manager = rest_client._create_pool_manager()
        return await rest_client.pool_manager.ws_connect(
            url,
            headers=CIMultiDict(self.identity.headers(authorization, self.credentials.impersonated)),
            protocols=PROTOCOLS,
            max_msg_size=0,
            # The official client adds these to each request, not to its pool.
            proxy=rest_client.proxy or None,
            proxy_headers=rest_client.proxy_headers,
            server_hostname=self.credentials.configuration.tls_server_name or None,
        )

    async def _has_renewed(self, status: int, authorization: str) -> bool:
        """Renew our own credentials if the server has refused them. Return True if they have changed."""
        is_ours = self.identity.token is None
        return status == 401 and is_ours and await self.credentials.renew(self._api, authorization)

    async def close(self) -> None:
        """Close the pool. Requests in flight fail with Unreachable."""
        await self._api.close()  # type: ignore[no-untyped-call]


async def _refuse_redirect(request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType) -> aiohttp.ClientResponse:
    """Raise instead of sending a body, which may be a Secret, to another address. No option covers both paths."""
    response = await send(request)
    if response.status in REDIRECTS:
        response.close()
        raise refusal(f"{request.method} {request.url.path}", response.status, b"", response.headers)
    return response


@cache
def _timeout(limits: TimeLimits) -> aiohttp.ClientTimeout:
    return aiohttp.ClientTimeout(total=limits.total, sock_connect=limits.connect, sock_read=limits.silence)
