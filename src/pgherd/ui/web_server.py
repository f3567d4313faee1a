"""The web server around the console."""

from __future__ import annotations

import asyncio
import socket

import uvicorn
from starlette.types import ASGIApp, Receive, Scope, Send

GRACE = 1
"""Seconds to wait for open requests at shutdown. Streams never finish by themselves."""


async def run(app: ASGIApp, listener: socket.socket) -> None:
    """Serve until SIGINT or SIGTERM."""
    config = uvicorn.Config(_ending(app), log_level="warning", timeout_graceful_shutdown=GRACE, server_header=False)
    await uvicorn.Server(config).serve([listener])


def _ending(app: ASGIApp) -> ASGIApp:
    """Treat the cancellation of a stream at shutdown as a normal end of the response."""

    async def serve(scope: Scope, receive: Receive, send: Send) -> None:
        try:
            await app(scope, receive, send)
        except asyncio.CancelledError:
            await send({"type": "http.response.body", "body": b""})

    return serve
