"""A lightweight connection for commands that must start quickly, with the full client as a fallback."""

from __future__ import annotations

import asyncio
import base64
import json
import os
import time
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager, closing
from pathlib import Path
from urllib.parse import quote, urlencode

from pgherd import __version__
from pgherd.errors import Unreachable
from pgherd.kube.api_errors import refusal
from pgherd.kube.call import Call
from pgherd.kube.kubeconfig import Access, plain_access
from pgherd.kube.light_client import LightClient
from pgherd.kube.websocket import PROTOCOLS, PlainWebSocket, WebSocket, pinging
from pgherd.plain_http import SWITCHING_PROTOCOLS, Answer, HttpConnection

REUSED_WITHIN = 1.0
"""Seconds for which an idle connection is used again. No request is repeated, so it must not meet an idle timeout."""


class PlainConnection:
    """Sends requests and opens WebSockets. Raises like :class:`pgherd.kube.connection.Connection`."""

    def __init__(self, access: Access) -> None:
        self._access = access
        self._idle_since: dict[HttpConnection, float] = {}

    @property
    def server(self) -> str:
        """Base URL."""
        return self._access.server

    async def fetch(self, call: Call) -> bytes:
        """Return the response body."""
        headers = {"Accept": "application/json", "Content-Type": call.content_type}
        connection, answer = await self._send(call, urlencode(call.parameters), headers)
        self._idle_since[connection] = time.monotonic()
        if answer.status >= 300:
            raise refusal(call.action, answer.status, answer.body, answer.headers)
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
            socket = PlainWebSocket(connection.reader, connection.writer, answer.headers.get("Sec-Websocket-Protocol"))
            with closing(socket), pinging(socket):
                yield socket

    def close(self) -> None:
        for connection in self._idle_since:
            connection.close()

    async def _send(self, call: Call, query: str, headers: Mapping[str, str]) -> tuple[HttpConnection, Answer]:
        url = f"{self.server}{quote(call.path, safe='/:%')}?{query}"
        body = b"" if call.body is None else json.dumps(call.body).encode()
        try:
            async with asyncio.timeout(call.limits.total):
                connection = await self._take_connection()
                try:
                    sent = [*headers.items(), *self._sender()]
                    return connection, await connection.request(call.method, url, sent, body)
                except BaseException:
                    connection.close()
                    raise
        except OSError as error:
            reason = str(error) or type(error).__name__
            raise Unreachable(f"{call.action}: no answer from {self.server}: {reason}") from error

    async def _take_connection(self) -> HttpConnection:
        while self._idle_since:
            connection, since = self._idle_since.popitem()
            if connection.is_open and time.monotonic() < since + REUSED_WITHIN:
                return connection
            connection.close()
        return await HttpConnection.open(self.server, self._access.tls)

    def _sender(self) -> Iterator[tuple[str, str]]:
        yield "User-Agent", f"pgherd/{__version__}"
        if authorization := self._access.authorization:
            yield "Authorization", authorization
        if self._access.impersonated is not None:
            yield from self._access.impersonated.headers()


@asynccontextmanager
async def connect_lightly(kubeconfig: str | Path | None, context: str | None) -> AsyncIterator[tuple[LightClient, str]]:
    """Yield a client and the default namespace. Raises :class:`~pgherd.errors.PgherdError`."""
    access = plain_access(kubeconfig, context)
    if access is not None:
        with closing(PlainConnection(access)) as connection:
            yield LightClient(connection), access.namespace
        return
    from pgherd.kube.client import connect

    kube = await connect(kubeconfig, context)
    try:
        yield kube, kube.namespace
    finally:
        await kube.close()
