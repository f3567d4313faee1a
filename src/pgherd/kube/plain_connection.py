"""A lightweight connection for read-only commands, with the full client as a fallback."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from urllib.parse import urlencode

from pgherd import __version__
from pgherd.errors import Unreachable
from pgherd.http_get import http_get
from pgherd.kube.api_errors import refusal
from pgherd.kube.call import Call
from pgherd.kube.kubeconfig import Access, plain_access
from pgherd.kube.reader import Reader


class PlainConnection:
    """Sends GET requests, each on its own connection."""

    def __init__(self, access: Access) -> None:
        self._access = access

    @property
    def server(self) -> str:
        """Base URL."""
        return self._access.server

    async def fetch(self, call: Call) -> bytes:
        """Return the response body. Raises like :meth:`pgherd.kube.connection.Connection.fetch`."""
        assert call.method == "GET", "writes need the connection pool"
        headers = {"Accept": "application/json", "User-Agent": f"pgherd/{__version__}"}
        if self._access.authorization:
            headers["Authorization"] = self._access.authorization
        url = f"{self.server}{call.path}?{urlencode(call.parameters)}"
        try:
            async with asyncio.timeout(call.limits.total):
                answer = await http_get(url, headers, self._access.tls)
        except OSError as error:
            reason = str(error) or type(error).__name__
            raise Unreachable(f"{call.action}: no answer from {self.server}: {reason}") from error
        if answer.status >= 400:
            raise refusal(call.action, answer.status, answer.body, answer.headers)
        return answer.body


@asynccontextmanager
async def reader(kubeconfig: str | Path | None, context: str | None) -> AsyncIterator[tuple[Reader, str]]:
    """Yield a reader and the default namespace. Raises :class:`~pgherd.errors.PgherdError`."""
    access = plain_access(kubeconfig, context)
    if access is not None:
        yield Reader(PlainConnection(access)), access.namespace
        return
    from pgherd.kube.client import connect

    kube = await connect(kubeconfig, context)
    try:
        yield kube, kube.namespace
    finally:
        await kube.close()
