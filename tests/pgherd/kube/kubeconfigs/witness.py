"""A server that tells each client how it has arrived and logged in, and the proxies in front of it.

It is also an issuer of OIDC tokens.
"""

from __future__ import annotations

import asyncio
import base64
import json
import ssl
import subprocess
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, closing, suppress
from dataclasses import dataclass, field
from ipaddress import ip_address
from pathlib import Path

from aiohttp import web
from aiohttp.test_utils import RawTestServer

from tests.support.servers.old_authority import server_context, write_certificates

PROXY_USER, PROXY_PASSWORD = "me", "hidden word"
REFUSED = "expired"
"""The witness answers 401 to a token or a certificate of this name."""
REFRESHED = "e30.eyJleHAiOjk5OTk5OTk5OTl9.bmV3"
OTHER_ADDRESS = "127.0.0.2"
"""The witness also listens here, but its certificate does not name this address."""


def write_files(folder: Path) -> Path:
    """Write the server's certificates, and those of two clients."""
    write_certificates(folder)
    for name in ("ada", REFUSED):
        command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        files = ["-keyout", folder / f"{name}.key", "-out", folder / f"{name}.crt"]
        subprocess.run([*command, "-subj", f"/CN={name}", *files], check=True, capture_output=True)
    write_certificates(folder / "foreign")
    return folder


@dataclass
class Witness:
    """``addresses`` has the host and port of each listener. The next ``throttled`` requests get a 429."""

    addresses: dict[str, str] = field(default_factory=dict)
    throttled: int = 0
    _routes: dict[int, str] = field(default_factory=dict)

    async def answer(self, request: web.BaseRequest) -> web.StreamResponse:
        if request.path.startswith("/issuer/"):
            return await self._issue(request)
        seen = self._seen(request)
        if self.throttled:
            self.throttled -= 1
            return web.Response(status=429, headers={"Retry-After": "0"})
        if seen.get("authorization") == [f"Bearer {REFUSED}"] or seen.get("certificate") == [REFUSED]:
            return web.Response(status=401)
        user = {"username": "anyone", "extra": seen}
        review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview", "status": {"userInfo": user}}
        if "Upgrade" not in request.headers:
            return web.json_response(review)
        socket = web.WebSocketResponse(protocols=["v5.channel.k8s.io"])
        await socket.prepare(request)
        await socket.send_bytes(json.dumps(review).encode())
        await socket.close()
        return socket

    async def _issue(self, request: web.BaseRequest) -> web.Response:
        if request.method == "GET":
            return web.json_response({"token_endpoint": f"https://{self.addresses['server']}/issuer/token"})
        form = await request.post()
        is_client = request.headers.get("Authorization") == "Basic YTpi" or form.get("client_id") == "a"
        if not is_client or (form.get("grant_type"), form.get("refresh_token")) != ("refresh_token", "first"):
            return web.Response(status=400)
        return web.json_response({"access_token": "unused", "id_token": REFRESHED})

    def _seen(self, request: web.BaseRequest) -> dict[str, list[str]]:
        names = {name.lower() for name in request.headers if name.lower().startswith(("authorization", "impersonate"))}
        seen = {name: request.headers.getall(name) for name in names}
        if certificate := request.get_extra_info("peercert"):
            seen["certificate"] = [certificate["subject"][0][0][1]]
        if route := self._routes.get(request.get_extra_info("peername")[1]):
            seen["proxy"] = [route]
        if prefix := request.path.partition("/apis/")[0]:
            seen["prefix"] = [prefix]
        return seen

    async def socks(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async def counted() -> bytes:
            return await reader.readexactly((await reader.readexactly(1))[0])

        with closing(writer):
            await reader.readexactly(1)
            has_login = 2 in await counted()
            writer.write(b"\x05\x02" if has_login else b"\x05\x00")
            if has_login:
                await reader.readexactly(1)
                is_right = (await counted(), await counted()) == (PROXY_USER.encode(), PROXY_PASSWORD.encode())
                writer.write(b"\x01\x00" if is_right else b"\x01\x01")
                if not is_right:
                    return
            is_name = (await reader.readexactly(4))[3] == 3
            host = (await counted()).decode() if is_name else str(ip_address(await reader.readexactly(4)))
            await reader.readexactly(2)
            writer.write(b"\x05\x00\x00\x01" + bytes(6))
            await self._relay(f"socks5 to {host}{' with a login' * has_login}", reader, writer)

    async def http(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer):
            head = await reader.readuntil(b"\r\n\r\n")
            has_login = b"proxy-authorization" in head.lower()
            if has_login and base64.b64encode(f"{PROXY_USER}:{PROXY_PASSWORD}".encode()) not in head:
                writer.write(b"HTTP/1.1 407 Proxy Authentication Required\r\nContent-Length: 0\r\n\r\n")
                return
            writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
            host = head.split()[1].decode().rpartition(":")[0]
            await self._relay(f"CONNECT to {host}{' with a login' * has_login}", reader, writer)

    async def _relay(self, route: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Connect the client to the witness, whichever server it has asked for."""
        from_server, to_server = await asyncio.open_connection(*self.addresses["server"].split(":"))
        self._routes[to_server.get_extra_info("sockname")[1]] = route
        await asyncio.gather(_copy(reader, to_server), _copy(from_server, writer))


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with closing(writer), suppress(OSError):
        while data := await reader.read(65536):
            writer.write(data)


@asynccontextmanager
async def running_witness(files: Path) -> AsyncIterator[Witness]:
    witness, tls = Witness(), server_context(files)
    tls.verify_mode = ssl.CERT_OPTIONAL
    for name in ("ada", REFUSED):
        tls.load_verify_locations(files / f"{name}.crt")
    async with AsyncExitStack() as stack:
        for name, host in (("server", "127.0.0.1"), ("other", OTHER_ADDRESS)):
            server = RawTestServer(witness.answer, host=host)
            await server.start_server(ssl=tls)
            stack.push_async_callback(server.close)
            witness.addresses[name] = f"{host}:{server.port}"
        proxies = {"socks": (witness.socks, None), "http": (witness.http, None)}
        for name, (serve, own_tls) in (proxies | {"https": (witness.http, server_context(files))}).items():
            proxy = stack.enter_context(closing(await asyncio.start_server(serve, "127.0.0.1", 0, ssl=own_tls)))
            witness.addresses[name] = f"127.0.0.1:{proxy.sockets[0].getsockname()[1]}"
        yield witness
