"""Connections through a SOCKS5 proxy (RFC 1928 and 1929), such as that of ``ssh -D``.

As with kubectl, the proxy resolves the server's name.
"""

from __future__ import annotations

import asyncio
import os
import socket
from contextlib import closing
from ipaddress import ip_address

from pgherd.kube.api_server import Proxy

_VERSION, _CONNECT = 5, 1
_NO_LOGIN, _PASSWORD = 0, 2
_IPV4, _NAME, _IPV6 = 1, 3, 4
_REFUSALS = {
    2: "its rules forbid the connection",
    3: "the network is unreachable",
    4: "the host is unreachable",
    5: "the connection is refused",
    6: "the connection timed out",
}


async def open_tunnel(proxy: Proxy, host: str, port: int) -> socket.socket:
    """Return a socket that is connected to the server. Raises OSError, which names the proxy."""
    try:
        reader, writer = await asyncio.open_connection(proxy.host, proxy.port)
    except OSError as error:
        raise ConnectionError(f"cannot connect to {proxy}: {error}") from None
    with closing(writer):
        try:
            await _log_in(proxy, reader, writer)
            writer.write(bytes((_VERSION, _CONNECT, 0)) + _address(host) + port.to_bytes(2))
            await _read_reply(proxy, reader)
        except EOFError:
            raise ConnectionError(f"{proxy} has closed the connection") from None
        # The server speaks only after the client, so the reader has buffered none of its bytes.
        return socket.socket(fileno=os.dup(writer.get_extra_info("socket").fileno()))


async def _log_in(proxy: Proxy, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    user, password = proxy.login
    methods = bytes((_NO_LOGIN, _PASSWORD) if user else (_NO_LOGIN,))
    writer.write(bytes((_VERSION,)) + _counted(methods))
    version, method = await reader.readexactly(2)
    if version != _VERSION:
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
        raise ConnectionError(f"{proxy} does not reach it: {_REFUSALS.get(status, f'error {status}')}")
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
