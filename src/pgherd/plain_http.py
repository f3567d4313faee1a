"""HTTP/1.1 with only asyncio, for short-lived commands.

Importing aiohttp takes longer than the rest of ``pgherd get`` (benchmarks/README.md). There are no proxies, redirects
or compression here. Callers set the timeouts.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

if TYPE_CHECKING:
    from ssl import SSLContext

CONNECT_WITHIN = 10.0
"""Seconds, TLS included."""
SWITCHING_PROTOCOLS = 101
_WITHOUT_BODY = (SWITCHING_PROTOCOLS, 204, 304)


@dataclass(frozen=True)
class Answer:
    """``status`` is the HTTP status, whatever it is. The names of ``headers`` are spelled like ``Retry-After``."""

    status: int
    headers: Mapping[str, str]
    body: bytes


async def http_get(url: str, headers: Mapping[str, str], tls: SSLContext | None = None) -> Answer:
    """Fetch the whole response on a new connection. Raises OSError if there is no valid response."""
    with closing(await HttpConnection.open(url, tls)) as connection:
        return await connection.request("GET", url, {"Connection": "close", **headers})


class HttpConnection:
    """A connection for one request at a time."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader, self.writer = reader, writer

    @classmethod
    async def open(cls, url: str, tls: SSLContext | None) -> HttpConnection:
        """Raises OSError."""
        parts = urlsplit(url)
        port = parts.port or (443 if parts.scheme == "https" else 80)
        async with asyncio.timeout(CONNECT_WITHIN):
            return cls(*await asyncio.open_connection(parts.hostname, port, ssl=tls))

    @property
    def is_open(self) -> bool:
        return not (self.writer.is_closing() or self.reader.at_eof())

    def close(self) -> None:
        self.writer.transport.abort()

    async def request(self, method: str, url: str, headers: Mapping[str, str], body: bytes = b"") -> Answer:
        """Raises OSError if there is no valid response. After any exception, the connection must be closed."""
        parts = urlsplit(url)
        target = f"{parts.path or '/'}?{parts.query}" if parts.query else parts.path or "/"
        lines = [f"{method} {target} HTTP/1.1", f"Host: {parts.netloc}"]
        lines += [f"{name}: {value}" for name, value in headers.items()]
        lines += [f"Content-Length: {len(body)}"] if body else []
        self.writer.write("\r\n".join([*lines, "", ""]).encode() + body)
        try:
            return await self._read_answer()
        except (EOFError, ValueError, asyncio.LimitOverrunError) as error:
            raise ConnectionError(f"the response is truncated or not HTTP: {type(error).__name__}") from None

    async def _read_answer(self) -> Answer:
        version, code, *_ = (await self._read_line()).split()
        status, headers = int(code), await self._read_headers()
        if status < 200 and status != SWITCHING_PROTOCOLS:
            return await self._read_answer()
        body = b"" if status in _WITHOUT_BODY else await self._read_body(headers)
        if version != "HTTP/1.1" or headers.get("Connection", "").lower() == "close":
            self.close()
        return Answer(status, headers, body)

    async def _read_headers(self) -> dict[str, str]:
        headers = {}
        while line := await self._read_line():
            name, _, value = line.partition(":")
            headers[name.title()] = value.strip()
        return headers

    async def _read_body(self, headers: Mapping[str, str]) -> bytes:
        if headers.get("Transfer-Encoding", "").lower() == "chunked":
            return await self._read_chunks()
        if "Content-Length" in headers:
            return await self.reader.readexactly(int(headers["Content-Length"]))
        return await self.reader.read()

    async def _read_chunks(self) -> bytes:
        chunks = []
        while size := int((await self._read_line()).partition(";")[0], 16):
            chunks.append(await self.reader.readexactly(size))
            await self._read_line()
        await self._read_headers()
        return b"".join(chunks)

    async def _read_line(self) -> str:
        return (await self.reader.readuntil()).decode("latin-1").strip()
