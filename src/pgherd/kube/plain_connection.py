"""A lightweight connection for commands that must start quickly, with the full client for proxies."""

from __future__ import annotations

import asyncio
import base64
import json
import os
import time
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager, closing
from functools import partial
from pathlib import Path
from urllib.parse import quote, urlencode

from pgherd import __version__
from pgherd.errors import Forbidden, Unreachable
from pgherd.kube.api_errors import refusal
from pgherd.kube.budget import Budget
from pgherd.kube.call import Call
from pgherd.kube.credentials import Credentials, load
from pgherd.kube.light_client import LightClient
from pgherd.kube.logins import Grant
from pgherd.kube.throttling import despite_throttling
from pgherd.kube.websocket import PROTOCOLS, PlainWebSocket, WebSocket, pinging
from pgherd.plain_http import SWITCHING_PROTOCOLS, Answer, HttpConnection

REUSED_WITHIN = 1.0
"""Seconds for which an idle connection is used again. A lost request is not repeated, so none may meet a timeout."""


class PlainConnection:
    """Sends requests and opens WebSockets. Raises like :class:`pgherd.kube.connection.Connection`."""

    def __init__(self, credentials: Credentials) -> None:
        self._credentials = credentials
        self._idle_since: dict[HttpConnection, float] = {}

    @property
    def server(self) -> str:
        """Base URL."""
        return self._credentials.server.url

    async def fetch(self, call: Call) -> bytes:
        """Return the response body."""
        headers = {"Accept": "application/json", "Content-Type": call.content_type}
        connection, answer = await self._send(call, urlencode(call.parameters), headers)
        self._idle_since[connection] = time.monotonic()
        return answer.body

    @asynccontextmanager
    async def socket(
        self, path: str, parameters: list[tuple[str, str]], *, reads: bool = False
    ) -> AsyncIterator[WebSocket]:
        """Open a WebSocket. ``reads`` matters only for the users of a console."""
        call = Call("GET", path, f"connect {path}")
        headers = {
            "Connection": "Upgrade",
            "Upgrade": "websocket",
            "Sec-WebSocket-Version": "13",
            "Sec-WebSocket-Key": base64.b64encode(os.urandom(16)).decode(),
            "Sec-WebSocket-Protocol": ",".join(PROTOCOLS),
        }
        connection, answer = await self._send(call, urlencode(parameters, errors="surrogateescape"), headers)
        with closing(connection):
            if answer.status != SWITCHING_PROTOCOLS:
                raise refusal(call.action, answer.status, answer.body, answer.headers)
            socket = PlainWebSocket(connection, answer)
            with closing(socket), pinging(socket):
                yield socket

    def close(self) -> None:
        for connection in self._idle_since:
            connection.close()

    async def _send(self, call: Call, query: str, headers: Mapping[str, str]) -> tuple[HttpConnection, Answer]:
        """Return a successful answer with its connection."""
        url = f"{self.server}{quote(call.path, safe='/:%')}?{query}"
        return await despite_throttling(partial(self._send_logged_in, call, url, headers))

    async def _send_logged_in(self, call: Call, url: str, headers: Mapping[str, str]) -> tuple[HttpConnection, Answer]:
        grant = await self._credentials.current()
        try:
            return await self._request(call, url, [*headers.items(), *self._sender(grant)])
        except Forbidden as error:
            if error.code != 401 or not await self._credentials.renew(grant):
                raise
        return await self._request(call, url, [*headers.items(), *self._sender(await self._credentials.current())])

    async def _request(self, call: Call, url: str, headers: list[tuple[str, str]]) -> tuple[HttpConnection, Answer]:
        body = b"" if call.body is None else json.dumps(call.body).encode()
        try:
            async with asyncio.timeout(call.limits.total):
                connection = await self._take_connection()
                try:
                    answer = await connection.request(call.method, url, headers, body)
                except BaseException:
                    connection.close()
                    raise
        except OSError as error:
            reason = str(error) or type(error).__name__
            raise Unreachable(f"{call.action}: no answer from {self.server}: {reason}") from error
        if answer.status >= 300:
            self._idle_since[connection] = time.monotonic()
            raise refusal(call.action, answer.status, answer.body, answer.headers)
        return connection, answer

    async def _take_connection(self) -> HttpConnection:
        tls = self._credentials.tls
        while self._idle_since:
            connection, since = self._idle_since.popitem()
            if connection.is_open and connection.tls is tls and time.monotonic() < since + REUSED_WITHIN:
                return connection
            connection.close()
        return await HttpConnection.open(self.server, tls, self._credentials.server.name)

    def _sender(self, grant: Grant) -> Iterator[tuple[str, str]]:
        yield "User-Agent", f"pgherd/{__version__}"
        if grant.authorization:
            yield "Authorization", grant.authorization
        if self._credentials.impersonated is not None:
            yield from self._credentials.impersonated.headers()


@asynccontextmanager
async def connect_lightly(kubeconfig: str | Path | None, context: str | None) -> AsyncIterator[tuple[LightClient, str]]:
    """Yield a client and the default namespace. Raises :class:`~pgherd.errors.PgherdError`."""
    credentials = await load(kubeconfig, context)
    if credentials.server.proxy is None:
        with closing(PlainConnection(credentials)) as plain:
            yield LightClient(plain), credentials.namespace
        return
    from pgherd.kube.connection import Connection

    pooled = Connection(credentials, Budget(), is_patient=True)
    try:
        yield LightClient(pooled), credentials.namespace
    finally:
        await pooled.close()
