"""A kubeconfig's ``tls-server-name`` applies to all connections, as behind Teleport."""

from __future__ import annotations

import json
from pathlib import Path

from aiohttp import test_utils, web

from pgherd.kube.client import connect
from tests.support.servers.old_authority import SERVER_NAME, server_context, write_certificates


async def greet(request: web.Request) -> web.WebSocketResponse:
    socket = web.WebSocketResponse(protocols=["v5.channel.k8s.io"])
    await socket.prepare(request)
    await socket.send_str("hello")
    return socket


async def test_websockets_verify_the_given_name(tmp_path: Path) -> None:
    server = test_utils.RawTestServer(greet, host="127.0.0.1")
    await server.start_server(ssl=server_context(write_certificates(tmp_path, address="127.0.0.2")))
    cluster = {
        "server": f"https://127.0.0.1:{server.port}",
        "certificate-authority": str(tmp_path / "ca.crt"),
        "tls-server-name": SERVER_NAME,
    }
    entries = {"cluster": cluster, "user": {"token": "token"}, "context": {"cluster": "a", "user": "a"}}
    lists = {f"{kind}s": [{"name": "a", kind: entry}] for kind, entry in entries.items()}
    (tmp_path / "config").write_text(json.dumps({"current-context": "a", **lists}))
    kube = await connect(tmp_path / "config")
    try:
        async with kube.connection.socket("/exec", []) as socket:
            assert await socket.receive_str() == "hello"
    finally:
        await kube.close()
        await server.close()
