"""The plain connection's HTTP and WebSocket, with aiohttp's server as the judge."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing

import pytest
from aiohttp import WSMsgType, web
from aiohttp.test_utils import RawTestServer

from pgherd.errors import Unreachable
from pgherd.kube.api_server import ApiServer
from pgherd.kube.call import Call
from pgherd.kube.credentials import Credentials
from pgherd.kube.plain_connection import PlainConnection

GET = Call("GET", "/", "get")


@asynccontextmanager
async def served(handler) -> AsyncIterator[PlainConnection]:
    async with RawTestServer(handler, host="127.0.0.1") as server:
        with closing(
            PlainConnection(Credentials(ApiServer(f"http://127.0.0.1:{server.port}"), "default"))
        ) as connection:
            yield connection


@pytest.mark.parametrize(("seconds", "closes", "connections"), [(600, False, 1), (600, True, 2), (0, False, 2)])
async def test_only_a_fresh_and_open_connection_is_reused(monkeypatch, seconds, closes, connections):
    async def tell_peer(request):
        response = web.json_response(request.transport.get_extra_info("peername"))
        response.enable_chunked_encoding()
        if closes:
            response.force_close()
        return response

    monkeypatch.setattr("pgherd.kube.plain_connection.REUSED_WITHIN", seconds)
    async with served(tell_peer) as connection:
        assert len({await connection.fetch(GET), await connection.fetch(GET)}) == connections
        assert len(set(await asyncio.gather(connection.fetch(GET), connection.fetch(GET)))) == 2


async def test_a_write_without_an_answer_is_not_repeated():
    bodies = []

    async def hang_up(request):
        bodies.append(await request.json())
        request.transport.abort()
        return web.Response()

    async with served(hang_up) as connection:
        with pytest.raises(Unreachable, match="create: no answer"):
            await connection.fetch(Call("POST", "/", "create", body={"name": "ä"}))
    assert bodies == [{"name": "ä"}]


async def test_messages_of_each_length_format():
    async def echo(request):
        socket = web.WebSocketResponse(protocols=["v4.channel.k8s.io"])
        await socket.prepare(request)
        async for message in socket:
            await socket.send_bytes(message.data)
        return socket

    async with served(echo) as connection, connection.socket("/", []) as socket:
        assert socket.protocol == "v4.channel.k8s.io"
        for content in map(os.urandom, (0, 1, 125, 126, 127, 65535, 65536)):
            await socket.ping()
            await socket.send_bytes(content)
            assert (await anext(socket)).data == content


async def test_fragments_are_joined_around_a_ping_and_a_truncated_message_is_dropped():
    replies = []

    async def send_frames(request):
        socket = web.WebSocketResponse(protocols=["v5.channel.k8s.io"], autoping=False)
        await socket.prepare(request)
        # The examples of RFC 6455, section 5.7.
        request.transport.writelines([b"\x01\x03Hel", b"\x89\x05Hello", b"\x80\x02lo", b"\x81\x05He"])
        replies.append(await socket.receive())
        request.transport.close()
        return socket

    async with served(send_frames) as connection, connection.socket("/", []) as socket:
        assert [message.data async for message in socket] == [b"Hello"]
    assert [(reply.type, reply.data) for reply in replies] == [(WSMsgType.PONG, b"Hello")]
