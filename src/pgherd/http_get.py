"""HTTP GET with only the standard library, for short-lived commands.

Importing aiohttp takes longer than the rest of ``pgherd get`` (benchmarks/README.md). Each call opens its own
connection. ``http.client`` parses the response and detects truncation.
"""

from __future__ import annotations

import asyncio
import io
from collections.abc import Mapping
from dataclasses import dataclass
from http.client import HTTPException, HTTPResponse
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

if TYPE_CHECKING:
    from ssl import SSLContext

PIECE = 1 << 16
CONNECT_WITHIN = 10.0
"""Seconds, TLS included."""


@dataclass(frozen=True)
class Answer:
    """``status`` is the HTTP status, whatever it is."""

    status: int
    headers: Mapping[str, str]
    body: bytes


async def http_get(url: str, headers: Mapping[str, str], tls: SSLContext | None = None) -> Answer:
    """Fetch the whole response. The caller sets the timeout. Raises OSError if there is no valid response."""
    parts = urlsplit(url)
    port = parts.port or (443 if parts.scheme == "https" else 80)
    async with asyncio.timeout(CONNECT_WITHIN):
        reader, writer = await asyncio.open_connection(parts.hostname, port, ssl=tls)
    try:
        target = f"{parts.path or '/'}?{parts.query}" if parts.query else parts.path or "/"
        lines = [f"GET {target} HTTP/1.1", f"Host: {parts.netloc}", "Connection: close"]
        lines += [f"{name}: {value}" for name, value in headers.items()]
        writer.write("\r\n".join([*lines, "", ""]).encode())
        received = bytearray()
        while piece := await reader.read(PIECE):
            received += piece
    finally:
        writer.close()
    try:
        response = HTTPResponse(_Received(bytes(received)))  # type: ignore[arg-type]
        response.begin()
        return Answer(response.status, dict(response.getheaders()), response.read())
    except HTTPException as error:
        raise ConnectionError(f"the response is truncated or not HTTP: {type(error).__name__}") from None


class _Received:
    """The part of the socket interface that ``http.client`` uses."""

    def __init__(self, data: bytes) -> None:
        self._data = data

    def makefile(self, _mode: str) -> Any:
        return io.BytesIO(self._data)
