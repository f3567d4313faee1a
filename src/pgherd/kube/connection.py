"""The HTTP connection pool to an API server.

:class:`Connection` wraps the official client's pool and adds credential renewal, rate limiting, error mapping and
request counts. It returns raw responses; :mod:`pgherd.kube.client` decodes them.

The official client provides only the pool. Its leader election keeps leading while a request hangs, uses wall-clock
time and never releases the Lease. Its exec cannot close standard input. It reads a kubeconfig differently from kubectl.
Caches must detect missed deletions, silent watches and a restored etcd, and a view takes 2.9 KiB per pod, against
48 KiB for a dict. Importing the client more than doubles the run time of a read-only command, and its generated API
classes cost 100 MiB. aiohttp's ``trust_env`` costs 600 µs per request. Tests cover the internals of the client that
pgherd relies on.
"""

from __future__ import annotations

import asyncio
import copy
import ssl
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import cache, partial

from multidict import CIMultiDict
from yarl import URL

from pgherd import __version__
from pgherd.errors import Forbidden, Overloaded, Unreachable
from pgherd.http_library import aiohttp
from pgherd.kube.api_errors import refusal
from pgherd.kube.budget import Budget
from pgherd.kube.call import Call, TimeLimits
from pgherd.kube.credentials import Credentials
from pgherd.kube.identity import OURSELVES, Identity
from pgherd.kube.logins import Grant
from pgherd.kube.pool import Pool
from pgherd.kube.throttling import despite_throttling
from pgherd.kube.websocket import pinging

_LOST = (aiohttp.ClientError, asyncio.TimeoutError, OSError)


class Connection:
    """The pool. ``counts`` counts requests by (method, HTTP status); status 0 means no response.

    If it ``is_patient``, it repeats a request that the server has throttled.
    """

    def __init__(self, credentials: Credentials, budget: Budget, *, is_patient: bool = False) -> None:
        self.credentials = credentials
        self.budget = budget
        self.counts: Counter[tuple[str, int]] = Counter()
        self.identity = OURSELVES
        self._is_patient = is_patient
        self._pools: dict[ssl.SSLContext | None, Pool] = {}

    def acting_as(self, identity: Identity) -> Connection:
        """Return a connection for ``identity`` that shares this pool. Close only the original."""
        connection = copy.copy(self)
        connection.identity = identity
        return connection

    @property
    def server(self) -> str:
        """Base URL."""
        return self.credentials.server.url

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
            response = await (despite_throttling(partial(self._begin, call)) if self._is_patient else self._begin(call))
            try:
                yield response
            finally:
                _finish(response)
        except _LOST as error:
            self.counts[call.method, 0] += 1
            raise Unreachable(f"{call.action}: no answer from {self.server}: {self._reason(error)}") from error
        except Overloaded as error:
            if error.code == 429 and error.retry_after:
                self.budget.pause(error.retry_after)
            raise

    async def _begin(self, call: Call) -> aiohttp.ClientResponse:
        """Return a successful response, whose body is still unread."""
        response = await self._send(call)
        if response.status < 300:
            return response
        try:
            raise refusal(call.action, response.status, await response.read(), response.headers)
        finally:
            _finish(response)

    async def _send(self, call: Call) -> aiohttp.ClientResponse:
        self.identity.check(call)
        if not call.urgent:
            await self.budget.take()
        grant = await self.credentials.current()
        response = await self._request(call, grant)
        if await self._has_renewed(response.status, grant):
            response.release()
            response = await self._request(call, await self.credentials.current())
        self.counts[call.method, response.status] += 1
        return response

    async def _request(self, call: Call, grant: Grant) -> aiohttp.ClientResponse:
        headers = self._headers(grant)
        headers.update({"Accept": "application/json", "Content-Type": call.content_type})
        if call.guard is not None:
            call.guard.check()
        answer = await self._pool.request(  # type: ignore[no-untyped-call]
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
        """Open a WebSocket on this pool. Set ``reads`` if the command that it runs is read-only."""
        action = f"connect {path}"
        self.identity.check(Call("GET" if reads else "CONNECT", path, action))
        await self.budget.take()
        connect = partial(self._open_socket, action, URL(self.server + path).with_query(parameters))
        try:
            async with await (despite_throttling(connect) if self._is_patient else connect()) as socket:
                with pinging(socket):
                    yield socket
        except _LOST as error:
            raise Unreachable(f"{action}: no answer from {self.server}: {self._reason(error)}") from error

    async def _open_socket(self, action: str, url: URL) -> aiohttp.ClientWebSocketResponse:
        grant = await self.credentials.current()
        try:
            return await self._handshake(action, url, grant)
        except Forbidden as error:
            if not await self._has_renewed(error.code, grant):
                raise
        return await self._handshake(action, url, await self.credentials.current())

    async def _handshake(self, action: str, url: URL, grant: Grant) -> aiohttp.ClientWebSocketResponse:
        try:
            return await self._pool.open_socket(url, self._headers(grant))
        except aiohttp.WSServerHandshakeError as error:
            raise refusal(action, error.status, error.message.encode(), error.headers or {}) from None

    def _headers(self, grant: Grant) -> CIMultiDict[str]:
        headers = CIMultiDict(self.identity.headers(grant.authorization, self.credentials.impersonated))
        headers["User-Agent"] = f"pgherd/{__version__}"
        if not self.credentials.server.compresses:
            headers["Accept-Encoding"] = "identity"
        return headers

    @property
    def _pool(self) -> Pool:
        """The pool of the current client certificate. Earlier pools stay open for the streams that use them."""
        tls = self.credentials.tls
        if tls not in self._pools:
            self._pools[tls] = Pool(self.credentials.server, tls)
        return self._pools[tls]

    async def _has_renewed(self, status: int, grant: Grant) -> bool:
        """Renew our own credentials if the server has refused them. Return True if they have changed."""
        is_ours = self.identity.token is None
        return status == 401 and is_ours and await self.credentials.renew(grant)

    def _reason(self, error: Exception) -> str:
        """Describe a failed connection. aiohttp's text for a proxy's refusal can have the proxy's password."""
        proxy = self.credentials.server.proxy
        if isinstance(error, aiohttp.ClientHttpProxyError):
            return f"{proxy} answers {error.status} {error.message}"
        if isinstance(error, aiohttp.ClientProxyConnectionError):
            return f"cannot connect to {proxy}: {error.os_error}"
        return str(error) or type(error).__name__

    async def close(self) -> None:
        """Close the pool. Requests in flight fail with Unreachable."""
        for pool in list(self._pools.values()):
            await pool.close()


def _finish(response: aiohttp.ClientResponse) -> None:
    """Return the connection to the pool, or close it if a part of the response is unread."""
    if response.content.at_eof():
        response.release()
    else:
        response.close()


@cache
def _timeout(limits: TimeLimits) -> aiohttp.ClientTimeout:
    return aiohttp.ClientTimeout(total=limits.total, sock_connect=limits.connect, sock_read=limits.silence)
